import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { admin, blockBackups, buffering, cf, findings, guid, killController, launch, logIn, makeCloud, org, push, removeCloud, url, visit } from './cloud.js'

const hostile = '<img src=x onerror=alert(1)>'
const reader = { name: `${org}-reader`, password: 'Only-reads-1' }
let browser, page, shop, crashing

before(async () => {
  await makeCloud()
  await push('shop', { Staticfile: '', 'index.html': 'one' }, '--random-route')
  await push('crashing', { 'run.sh': `#!/bin/sh\necho 'about to fail ${hostile}'\nexit 3\n` }, '-b', 'binary_buildpack', '-c', './run.sh', '-u', 'process', '--no-route', '--no-wait').catch(() => {}) // cf tells that it crashes
  await push('unbuilt', { 'notes.txt': 'no buildpack takes it' }, '--no-route').catch(() => {})
  await cf('create-user', reader.name, reader.password)
  await cf('set-space-role', reader.name, org, 'dev', 'SpaceAuditor')
  ;[shop, crashing] = [await guid('shop'), await guid('crashing')]
  browser = await launch()
  page = await visit(browser)
  await logIn(page)
  const address = `https://${(await cf('app', 'shop')).match(/^routes:\s+(\S+)/m)[1]}`
  for (let i = 0; i < 20; i++) await page.request.get(address)
})

after(async () => {
  await browser?.close()
  await cf('delete-user', '-f', reader.name)
  await removeCloud()
})

const state = (text) => page.getByRole('main').getByText(text, { exact: true }).first()
const button = (name) => page.getByRole('main').getByRole('button', { name, exact: true })
/** Presses a button that asks whether it is meant. */
async function confirm(name) {
  await button(name).click()
  await page.getByRole('dialog').getByRole('button', { name, exact: true }).click()
}
/** Does what a controller refuses that has just started. */
async function retry(what) {
  for (let left = 20; ; left--) {
    try {
      return await what()
    } catch (error) {
      if (!left) throw error
      await new Promise((go) => setTimeout(go, 1000))
    }
  }
}
const command = (line) => page.locator('code', { hasText: line }).first().waitFor()
/** Takes a picture for the documentation. */
async function shoot(name) {
  if (process.env.SHOTS) await page.screenshot({ path: `docs/user/console-${name}.png` })
}

test('a wrong password is refused, and the log-in leads to where one wanted to go', async () => {
  const other = await visit(browser)
  await other.goto(`/?search=${org}`)
  await other.getByLabel('User name').fill('admin')
  await other.getByLabel('Password').fill('wrong')
  await other.getByRole('button', { name: 'Log in' }).click()
  await other.getByText('The user name or the password is wrong.').waitFor()
  assert.deepEqual(await findings(other), [])
  await other.getByLabel('Password').fill(admin.password)
  await other.getByRole('button', { name: 'Log in' }).click()
  await other.waitForURL(`${url}/?search=${org}`)
  await other.getByRole('button', { name: 'Log out' }).click()
  await other.getByLabel('User name').waitFor()
  await other.context().close()
})

test('apps that need attention come first', async () => {
  await page.goto('/')
  const attention = page.locator('section', { hasText: 'Needs attention' })
  await attention.getByRole('link', { name: 'crashing' }).first().waitFor()
  await attention.getByRole('link', { name: 'unbuilt' }).first().waitFor()
  await shoot('apps')
  await page.getByLabel('Search by name').fill('SHO')
  await page.locator('section').last().getByRole('link', { name: 'shop' }).first().waitFor()
})

test('a sample app is there with one click', async () => {
  await page.goto(`/spaces/${(await cf('space', 'dev', '--guid')).trim()}`)
  await page.getByRole('button', { name: 'Try a sample app' }).click()
  await page.waitForURL(/\/apps\//)
  await state('Running').waitFor({ timeout: 60_000 })
  await cf('delete', 'hello', '-f')
})

test('apps are found by state, label and organization', async () => {
  await cf('set-label', 'app', 'shop', 'team=web')
  await page.goto('/')
  const list = page.locator('section').last()
  const shop = list.getByRole('link', { name: 'shop', exact: true })
  await list.getByRole('link', { name: org, exact: true }).first().click()
  await list.getByText(`in ${org}.`).waitFor()
  await shop.waitFor()
  await page.getByLabel('Label, like env=prod').fill('team=none')
  await page.getByText('No app is like that.').waitFor()
  await page.getByLabel('Label, like env=prod').fill('team=web')
  await shop.waitFor()
  await page.getByLabel('State', { exact: true }).selectOption('Stopped')
  await page.getByText('No app is like that.').waitFor()
})

test('a crashing app says why', async () => {
  await page.goto(`/apps/${crashing}`)
  await page.getByText(/exited|status 3/).first().waitFor()
  await shoot('app')
  await page.getByRole('link', { name: 'Logs' }).click()
  await page.getByText('about to fail').first().waitFor()
})

test('what cf changes is seen at once', async (t) => {
  await page.goto(`/apps/${shop}`)
  await state('Running').waitFor()
  await cf('stop', 'shop')
  const done = Date.now()
  await state('Stopped').waitFor()
  t.diagnostic(`shown ${Date.now() - done} ms after cf had ended`)
})

test('a proxy that collects answers holds no change back', async (t) => {
  const stop = await buffering(18081)
  t.after(stop)
  const cookie = (await page.context().cookies(url)).map((c) => `${c.name}=${c.value}`).join('; ')
  const events = await retry(() => fetch(`http://127.0.0.1:18081/events?app=${shop}`, { headers: { cookie } }))
  assert.equal(events.status, 200)
  const reader = events.body.pipeThrough(new TextDecoderStream()).getReader()
  assert.match((await reader.read()).value, /^retry/)
  const begun = Date.now()
  await cf('set-label', 'app', 'shop', 'seen=yes')
  for (let text = ''; !text.includes('event: changed');) text += (await reader.read()).value
  t.diagnostic(`${Date.now() - begun} ms from the start of cf`)
  await reader.cancel()
})

test('start, scale, restart without a gap, stop', async () => {
  await button('Start').click()
  await state('Running').waitFor()
  await page.getByText('Scale', { exact: true }).click()
  await page.getByLabel('Instances').fill('2')
  await command('cf scale shop -i 2 -m 64M -k 128M')
  await button('Apply').click()
  await page.getByText('2/2').waitFor({ timeout: 60_000 })
  await button('Restart without a gap').click()
  await page.getByText(/deployment is under way/).waitFor()
  await page.getByText(/new instances? ready/).waitFor()
  await page.getByText(/deployment is under way/).waitFor({ state: 'detached', timeout: 90_000 })
  await confirm('Stop')
  await state('Stopped').waitFor()
  await button('Start').click()
  await page.getByText('2/2').waitFor({ timeout: 60_000 })
})

test('log lines come by themselves, as text, and can be filtered', async () => {
  await page.goto(`/apps/${crashing}/logs`)
  await page.getByText(hostile).first().waitFor()
  await page.getByLabel('Filter by text').fill('no such line')
  await page.getByText('No line fits the filter.').waitFor()
  await page.getByLabel('Filter by text').fill('ABOUT')
  await page.getByText('about to fail').first().waitFor()
  await shoot('logs')
})

test('variables are hidden, and changes are shown before they are saved', async () => {
  await cf('set-env', 'shop', 'SECRET', 'hunter2')
  await page.goto(`/apps/${shop}/environment`)
  await page.getByText('SECRET').first().waitFor()
  assert.equal(await page.getByText('hunter2').count(), 0)
  await page.getByRole('button', { name: 'Show SECRET' }).click()
  await page.getByLabel('Value SECRET').fill('it changed')
  await command("cf set-env shop SECRET 'it changed'")
  await page.getByLabel('Name', { exact: true }).fill('ADDED')
  await page.getByLabel('Value', { exact: true }).fill(hostile)
  await button('Add variable').click()
  await button('Save').click()
  await page.getByText('Saved.').waitFor()
  assert.match(await cf('env', 'shop'), /ADDED:\s+<img[^]*SECRET:\s+it changed/)
})

test('routes come and go', async () => {
  const host = `${org}-other`
  await page.goto(`/apps/${shop}/routes`)
  await page.getByLabel('Host', { exact: true }).fill(host)
  await button('Add route').click()
  await page.getByRole('link', { name: host }).waitFor()
  await page.getByRole('button', { name: new RegExp(`Remove ${host}`) }).click()
  await page.getByRole('dialog').getByRole('button', { name: 'Remove', exact: true }).click()
  await page.getByRole('link', { name: host }).waitFor({ state: 'detached' })
})

test('a service is bound and unbound', async () => {
  await cf('create-user-provided-service', 'db', '-p', '{"password":"hunter2"}')
  await page.goto(`/apps/${shop}/services`)
  await button('Bind service').click()
  await page.getByRole('button', { name: 'Show credentials db' }).click()
  await page.getByText('hunter2').waitFor()
  await page.getByRole('button', { name: 'Unbind db' }).click()
  await page.getByRole('dialog').getByRole('button', { name: 'Unbind', exact: true }).click()
  await page.getByText('No service is bound to this app.').waitFor()
})

test('a backup that failed is red', async () => {
  await cf('create-service', 'filesystem', 'free', 'files', '--wait')
  const service = (await cf('service', 'files', '--guid')).trim()
  const unblock = blockBackups(service)
  await assert.rejects(cf('update-service', 'files', '-c', '{"backup": true}', '--wait'))
  unblock()
  await page.goto(`/services/${service}`)
  await page.locator('.bad', { hasText: 'The last backup failed:' }).waitFor()
  await cf('delete-service', 'files', '-f', '--wait')
})

test('an app goes back to an earlier revision', async () => {
  await cf('restart', 'shop') // with the variables of above
  await page.goto(`/apps/${shop}/revisions`)
  await page.getByRole('button', { name: /^Roll back 1$/ }).click()
  await command('cf rollback shop --version 1')
  await page.getByRole('dialog').getByRole('button', { name: 'Roll back', exact: true }).click()
  await page.getByRole('dialog').waitFor({ state: 'hidden' })
  await page.getByText(/rolled back/i).first().waitFor({ timeout: 90_000 })
})

test('two revisions are compared, values hidden until asked for', async () => {
  await page.goto(`/apps/${shop}/revisions`)
  const compared = page.locator('section', { has: page.getByRole('heading', { name: 'Compare' }) })
  await compared.getByLabel('From revision').selectOption('1')
  await compared.getByLabel('To revision').selectOption('2')
  await compared.getByText('SECRET').waitFor()
  assert.equal(await compared.getByText('it changed').count(), 0)
  await button('Show values').click()
  await compared.getByText('it changed').waitFor()
})

test('a deployment stops after one instance, and goes on or back', async () => {
  await page.goto(`/apps/${shop}`)
  for (const name of ['Go back', 'Continue']) {
    await button('Try one instance first').click()
    await page.getByText(/under way: paused/).waitFor({ timeout: 60_000 })
    await button(name).click()
    await page.getByText(/deployment is under way/).waitFor({ state: 'detached', timeout: 60_000 })
  }
})

test('a task runs, says how it ended, and runs again', async () => {
  await page.goto(`/apps/${shop}/tasks`)
  await page.getByLabel('Command', { exact: true }).fill('exit 3')
  await command("cf run-task shop --command 'exit 3'")
  await button('Run').click()
  await page.getByText(/^failed/).waitFor({ timeout: 60_000 })
  await page.getByRole('button', { name: 'Run again 1' }).click()
  await page.getByText(/^failed/).nth(1).waitFor({ timeout: 60_000 })
})

test('charts show what the app was asked, and a table has the same', async () => {
  await page.goto(`/apps/${shop}`)
  const history = page.locator('section', { hasText: 'Requests each minute' })
  await history.locator('canvas').first().waitFor({ timeout: 90_000 }) // figures come each minute
  await page.getByText('As a table').click()
  await history.getByRole('cell', { name: /^[1-9]\d+$/ }).first().waitFor({ timeout: 90_000 })
  await button('1 hour').click()
  const box = await history.locator('.u-over').first().boundingBox()
  await page.mouse.move(box.x + box.width * 0.5, box.y + 20)
  await page.mouse.down()
  await page.mouse.move(box.x + box.width * 0.9, box.y + 20, { steps: 5 })
  await page.mouse.up()
  await button('Whole range').click()
  await shoot('history')
})

test('an organization has a quota, and a domain of its own', async () => {
  const name = `${org}-small`
  await page.goto(`/organizations/${(await cf('org', org, '--guid')).trim()}`)
  await page.getByText('New quota').click()
  const quota = page.locator('details', { hasText: 'New quota' })
  await quota.getByLabel('Name').fill(name)
  await quota.getByLabel('Memory, MB').fill('2048')
  await button('Create and use').click()
  await page.getByText(/ of 2 GB/).waitFor()
  assert.match(await cf('org', org), new RegExp(`quota:\\s+${name}`))
  await page.goto(`/apps/${shop}`)
  await page.getByText('Scale', { exact: true }).click()
  await page.getByText(/The quota has .* of memory/).waitFor()
  await page.goto(`/organizations/${(await cf('org', org, '--guid')).trim()}`)
  await page.getByLabel('Domain').fill(`${org}.example.com`)
  await button('Add domain').click()
  await page.getByRole('button', { name: `Delete ${org}.example.com` }).click()
  await page.getByRole('dialog').getByRole('button', { name: 'Delete', exact: true }).click()
  await page.getByRole('cell', { name: `${org}.example.com`, exact: true }).waitFor({ state: 'detached' })
})

test('who may only look is refused by the cloud, in its words', async () => {
  const other = await visit(browser)
  await logIn(other, reader, `/apps/${shop}`)
  await other.getByRole('heading', { name: 'shop' }).waitFor()
  assert.equal(await other.getByRole('link', { name: 'Cluster' }).count(), 0)
  await other.getByRole('button', { name: 'Restart without a gap' }).click()
  await other.getByRole('alert').getByText(/not authorized/i).waitFor()
  await other.goto(`/apps/${shop}/environment`)
  await other.getByText('Only developers of the space may see variables.').waitFor()
  await other.context().close()
})

test('roles of nodes: what will happen is said first', async () => {
  await page.goto('/cluster/roles')
  const box = page.getByRole('checkbox', { name: /^memcached, / })
  for (const text of [/loses memcached/, /gets memcached/]) {
    await box.click()
    await page.getByText(text).waitFor()
    await command('kato role add --only')
    await button('Change roles').click()
    await page.getByText('What will happen').waitFor({ state: 'detached', timeout: 60_000 })
  }
  await box.and(page.locator(':checked')).waitFor()
  await page.goto('/cluster/events?type=audit.cluster.node.update')
  await page.getByRole('cell', { name: /^Cluster node update/ }).first().waitFor()
})

test('processes and how busy nodes are', async () => {
  await page.goto('/cluster')
  await page.getByText(/^\d+\.\d of \d+ cores?$/).first().waitFor()
  await page.getByText(/^[\d.]+ .B of [\d.]+ .B$/).first().waitFor()
  await page.goto('/cluster/processes')
  await page.getByRole('row', { name: /nomad runs/ }).first().waitFor()
})

test('a setting is explained, changed, and goes back to its default', async () => {
  const name = 'cloud/push_shows_log'
  await page.goto('/cluster/settings')
  const field = page.getByLabel(name, { exact: true })
  const before = await field.inputValue()
  await field.selectOption(before === 'true' ? 'false' : 'true')
  await command(`kato config set ${name}`)
  await button('Save').click()
  await page.getByRole('button', { name: `Use the default ${name}` }).click()
  await page.getByRole('button', { name: `Use the default ${name}` }).waitFor({ state: 'detached' })
})

test('a token to join, with the command to paste', async () => {
  await page.goto('/cluster')
  await button('Make a token').click()
  await page.locator('code', { hasText: /stackato-agent join \S+ --roles dea --token-file - <<< '\S+'/ }).waitFor()
})

test('names are text, whatever stands in them', async () => {
  await cf('create-space', hostile, '-o', org)
  await cf('create-app', hostile)
  await page.goto(`/?search=${encodeURIComponent(hostile)}`)
  await page.getByRole('link', { name: hostile }).first().click()
  await page.getByRole('heading', { name: hostile }).waitFor()
  await page.goto(`/organizations/${(await cf('org', org, '--guid')).trim()}`)
  await page.getByRole('link', { name: hostile }).click()
  await page.getByRole('heading', { name: hostile }).waitFor()
  assert.equal(await page.locator('img').count(), 0)
})

test('nothing typed is lost when the session ends', async () => {
  const other = await visit(browser)
  await logIn(other, admin, '/organizations')
  await other.getByLabel('Name', { exact: true }).fill(`${org}-typed`)
  await other.context().clearCookies()
  // The page may notice by itself first, when something changes in the cloud.
  const create = other.getByRole('button', { name: 'Create organization' })
  const pressed = await create.click({ timeout: 2000 }).then(() => true, () => false)
  const [tab] = await Promise.all([other.context().waitForEvent('page'), other.getByRole('link', { name: 'Log in' }).click()])
  await tab.getByLabel('User name').fill(admin.name)
  await tab.getByLabel('Password').fill(admin.password)
  await tab.getByRole('button', { name: 'Log in' }).click()
  await tab.getByText('You are logged in.').waitFor()
  await other.getByRole('dialog').waitFor({ state: 'hidden' })
  if (!pressed) await create.click()
  await other.getByRole('heading', { name: `${org}-typed` }).waitFor()
  await cf('delete-org', '-f', `${org}-typed`)
  await other.context().close()
})

test('the policy stops code that came into the page', async () => {
  await page.goto('/')
  const ran = await page.evaluate(() => {
    const script = document.createElement('script')
    try { script.textContent = 'window.ran = true' } catch { return 'refused' }
    document.head.append(script)
    return window.ran ?? 'refused'
  })
  assert.equal(ran, 'refused')
  page.wrong.length = 0
  const headers = (await page.request.get('/')).headers()
  assert.match(headers['content-security-policy'], /default-src 'none'; script-src 'self'/)
  assert.equal(headers['x-content-type-options'], 'nosniff')
})

test('a page goes on when its controller was killed', async (t) => {
  await page.goto(`/apps/${shop}`)
  await state('Running').waitFor()
  const start = killController()
  await page.getByText(/Not connected/).waitFor()
  start()
  const begun = Date.now()
  await page.getByText(/Not connected/).waitFor({ state: 'detached', timeout: 60_000 })
  t.diagnostic(`live again ${Date.now() - begun} ms after the start of the controller`)
  await retry(() => cf('stop', 'shop'))
  await state('Stopped').waitFor()
  await retry(() => cf('start', 'shop'))
  await state('Running').waitFor({ timeout: 60_000 })
})

test('every page is for everybody: screen readers, phones, light and dark', async () => {
  const space = (await cf('space', 'dev', '--guid')).trim()
  const organization = (await cf('org', org, '--guid')).trim()
  const paths = ['/', '/services', '/marketplace', '/organizations', `/organizations/${organization}`, `/spaces/${space}`, '/cluster', '/cluster/roles', '/cluster/processes', '/cluster/settings', '/cluster/certificates', '/cluster/events', '/nothing-here']
  for (const tab of ['', '/logs', '/environment', '/routes', '/services', '/tasks', '/revisions', '/events']) paths.push(`/apps/${shop}${tab}`)
  for (const colorScheme of ['light', 'dark']) {
    await page.emulateMedia({ colorScheme })
    await page.setViewportSize(colorScheme === 'dark' ? { width: 320, height: 700 } : { width: 1200, height: 750 })
    for (const path of paths) {
      await page.goto(path)
      await page.getByText('Loading…').first().waitFor({ state: 'detached' })
      await page.getByRole('main').locator('h1, p').first().waitFor()
      assert.deepEqual(await findings(page), [], `${path} in ${colorScheme}`)
      assert.equal(await page.evaluate(() => Math.max(0, document.documentElement.scrollWidth - innerWidth)), 0, `${path} is wider than the screen`)
      if (colorScheme === 'light' && path === '/cluster') await shoot('cluster')
    }
  }
  await page.emulateMedia({ colorScheme: 'light' })
  await page.setViewportSize({ width: 1200, height: 750 })
})

test('the keyboard is enough', async () => {
  await page.goto(`/apps/${shop}`)
  await state('Running').waitFor()
  await page.keyboard.press('Tab')
  assert.equal(await page.evaluate(() => document.activeElement.textContent), 'Skip to content')
  await page.keyboard.press('Enter')
  for (let i = 0; i < 20 && (await page.evaluate(() => document.activeElement.firstChild?.textContent)) !== 'Stop'; i++) await page.keyboard.press('Tab')
  await page.keyboard.press('Enter')
  await page.getByRole('dialog').waitFor()
  await page.keyboard.press('Escape')
  await page.getByRole('dialog').waitFor({ state: 'hidden' })
  assert.equal(await page.evaluate(() => document.activeElement.firstChild?.textContent), 'Stop')
})

test('no page has made an error', () => assert.deepEqual(page.wrong, []))
