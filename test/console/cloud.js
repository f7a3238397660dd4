// The cloud that is tested: cf for what people type, a browser for the console.

import { execFile, spawn } from 'node:child_process'
import { existsSync, mkdtempSync, mkdirSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { chromium } from 'playwright-core'

const data = process.env.STACKATO_DATA ?? '/var/lib/stackato'
export const url = process.env.CONSOLE_URL ?? 'https://console.stackato.localhost'
const api = url.replace('console.', 'api.')
const authority = join(data, 'router-ca.crt')

export const admin = {
  name: 'admin',
  password: process.env.CONSOLE_PASSWORD ?? readFileSync(join(data, 'admin.txt'), 'utf8').match(/^password: (.*)$/m)[1],
}

export const home = mkdtempSync(join(tmpdir(), 'console-'))
/** Names what the tests make, so that it is found when they were killed. */
export const org = `console-test-${process.pid}`

/** Runs cf and returns what it prints. */
export async function cf(...args) {
  const env = { ...process.env, CF_HOME: home, CF_COLOR: 'false', ...(existsSync(authority) && { SSL_CERT_FILE: authority }) }
  try {
    const { stdout } = await promisify(execFile)(process.env.CF ?? 'bin/cf', args, { env, maxBuffer: 1 << 24 })
    return stdout
  } catch (error) {
    throw new Error(`cf ${args.join(' ')}: ${error.stdout}${error.stderr}`)
  }
}

/** Pushes an app with these files. */
export async function push(name, files, ...flags) {
  const dir = join(home, 'apps', encodeURIComponent(name))
  for (const [file, text] of Object.entries(files)) {
    mkdirSync(dirname(join(dir, file)), { recursive: true })
    writeFileSync(join(dir, file), text, { mode: 0o755 })
  }
  return cf('push', name, '-p', dir, '-m', '64M', '-k', '128M', ...flags)
}

/** Puts a file where the backups of a service belong; the result removes it. */
export function blockBackups(service) {
  const file = join(data, 'services/backups', service)
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, '')
  return () => rmSync(file)
}

/** Starts nginx before the console, which collects answers as it comes; the result ends it. */
export async function buffering(port) {
  const run = async (program, ...args) => (await promisify(execFile)(program, args)).stdout.trim()
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((kind) => `${kind}_temp_path /tmp/${kind};`).join(' ')
  writeFileSync(join(home, 'nginx.conf'), `daemon off; pid /tmp/pid; error_log stderr; events {}
    http { access_log off; ${temporary} server { listen 127.0.0.1:${port}; location / {
      proxy_pass https://127.0.0.1; proxy_ssl_server_name on; proxy_ssl_name ${new URL(url).host}; proxy_set_header Host ${new URL(url).host};
    } } }`, { mode: 0o644 })
  const image = await run('bin/kato', 'config', 'get', 'cloud/stack_image')
  const id = await run('docker', 'run', '--detach', '--rm', '--user', '0', '--network', 'host', '--volume', `${join(home, 'nginx.conf')}:/nginx.conf:ro`,
    '--entrypoint', '/usr/sbin/nginx', image, '-p', '/tmp', '-c', '/nginx.conf')
  return () => run('docker', 'rm', '--force', id)
}

/** Kills the agent of the micro cloud, the only controller; the result starts it again. */
export function killController() {
  const file = join(data, 'run', 'micro.pid')
  const pid = readFileSync(file, 'utf8').trim()
  const read = (name) => readFileSync(`/proc/${pid}/${name}`, 'utf8').split('\0').filter(Boolean)
  const [program, ...args] = read('cmdline')
  const env = Object.fromEntries(read('environ').map((line) => [line.slice(0, line.indexOf('=')), line.slice(line.indexOf('=') + 1)]))
  process.kill(pid, 'SIGKILL')
  return () => {
    const log = openSync(join(data, 'logs', 'agent.log'), 'a')
    const agent = spawn(program, args, { env, detached: true, stdio: ['ignore', log, log] })
    agent.unref()
    writeFileSync(file, `${agent.pid}\n`)
  }
}

/** The GUID of an app. */
export const guid = async (name) => (await cf('app', name, '--guid')).trim()

export async function makeCloud() {
  await cf('api', api)
  await cf('auth', admin.name, admin.password)
  await cf('create-org', org)
  await cf('create-space', 'dev', '-o', org)
  await cf('target', '-o', org, '-s', 'dev')
}

export async function removeCloud() {
  await cf('delete-org', '-f', org)
  await cf('delete-org-quota', '-f', `${org}-small`)
  rmSync(home, { recursive: true })
}

/** Starts a browser, in a network of its own if scripts/test-console has made one. */
export function launch() {
  const { CHROMIUM = '/usr/bin/chromium', BROWSER_NET, BROWSER_SEES } = process.env
  let executablePath = CHROMIUM
  const args = []
  if (BROWSER_NET) {
    executablePath = join(home, 'chromium')
    writeFileSync(executablePath, `#!/bin/sh\nexec ip netns exec ${BROWSER_NET} ${CHROMIUM} "$@"\n`, { mode: 0o755 })
    args.push(`--host-resolver-rules=MAP *.${new URL(url).hostname.replace('console.', '')} ${BROWSER_SEES}`)
  }
  return chromium.launch({ executablePath, args: [...args, ...flags] })
}

const flags = ['--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking', '--disable-component-update', '--disable-sync']

/** A browser profile of its own, with a page that notes what goes wrong in it. */
export async function visit(browser, options = {}) {
  const context = await browser.newContext({ ignoreHTTPSErrors: true, viewport: { width: 1200, height: 750 }, baseURL: url, ...options })
  context.setDefaultTimeout(30_000)
  if (process.env.CONSOLE_DIST) await serveFrom(context, process.env.CONSOLE_DIST)
  const page = await context.newPage()
  page.wrong = []
  page.on('pageerror', (error) => page.wrong.push(error.message))
  page.on('console', (message) => {
    if (/Content Security Policy|Trusted/.test(message.text())) page.wrong.push(message.text())
  })
  return page
}

/** Takes the pages from a folder: new ones are tried without a new controller. */
async function serveFrom(context, dist) {
  await context.route(`${url}/assets/**`, (route) => {
    const file = join(dist, new URL(route.request().url()).pathname)
    return existsSync(file) ? route.fulfill({ path: file }) : route.fallback()
  })
  await context.route(`${url}/**`, async (route) => {
    const session = (await context.cookies()).some((cookie) => cookie.name === '__Host-session')
    if (route.request().resourceType() !== 'document' || !session || route.request().url().includes('/auth/')) return route.fallback()
    const response = await route.fetch({ maxRedirects: 0 })
    const { 'content-encoding': _, 'content-length': __, ...headers } = response.headers() // of another body
    return route.fulfill({ status: response.status(), headers, path: join(dist, 'index.html') })
  })
}

export async function logIn(page, { name, password } = admin, path = '/') {
  await page.goto(path)
  await page.getByLabel('User name').fill(name)
  await page.getByLabel('Password').fill(password)
  await page.getByRole('button', { name: 'Log in' }).click()
  await page.getByRole('button', { name: 'Log out' }).waitFor()
}

const axe = readFileSync(new URL('node_modules/axe-core/axe.min.js', import.meta.url), 'utf8')

/** What axe finds on the page. It runs beside the page's policy, which would refuse it. */
export async function findings(page) {
  const session = await page.context().newCDPSession(page)
  const { result } = await session.send('Runtime.evaluate', {
    expression: `${axe};axe.run().then((r) => JSON.stringify(r.violations.map((v) => v.id + ': ' + v.nodes.map((n) => n.html).slice(0, 3).join(' '))))`,
    awaitPromise: true, returnByValue: true,
  })
  await session.detach()
  return JSON.parse(result.value)
}
