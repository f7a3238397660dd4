<script lang="ts">
  // Backups of a service: make one, and get the data of one back.
  import { call, Refusal } from '../api'
  import { shell } from '../format'
  import { load } from '../load.svelte'
  import { texts } from '../texts'
  import Actions from './Actions.svelte'
  import Problem from './Problem.svelte'
  import Time from './Time.svelte'

  interface Kept { backups?: string[]; last_backup_failed?: { why: string }; last_test_failed?: { why: string } }

  let { service }: { service: { guid: string; name: string } } = $props()
  const t = texts.services.backups
  const shown = load(async (signal) => {
    try {
      return await call<Kept>(`/v3/service_instances/${service.guid}/parameters`, { signal })
    } catch (error) {
      if (error instanceof Refusal && error.status && error.status < 500) return undefined // its broker has none
      throw error
    }
  })
  const update = (parameters: object) => call(`/v3/service_instances/${service.guid}`, { method: 'PATCH', body: { parameters } })
  const command = (parameters: object) => `cf update-service ${shell(service.name)} -c ${shell(JSON.stringify(parameters))} --wait`
</script>

<Problem text={shown.problem} again={shown.again} />
{#if shown.value?.backups}
  <section class="card">
    <div class="row pad top">
      <h2>{t.title}</h2>
      <div class="end"><Actions actions={[{ label: t.make, command: command({ backup: true }), run: () => update({ backup: true }) }]} /></div>
    </div>
    {#if shown.value.last_backup_failed}<p class="pad bad" role="alert">{t.failed} {shown.value.last_backup_failed.why}</p>{/if}
    {#if shown.value.last_test_failed}<p class="pad bad" role="alert">{t.testFailed} {shown.value.last_test_failed.why}</p>{/if}
    {#if shown.value.backups.length}
      <table>
        <thead><tr><th scope="col">{t.made}</th><th scope="col"><span class="unseen">{t.restore}</span></th></tr></thead>
        <tbody>
          {#each shown.value.backups.toSorted().reverse() as at (at)}
            <tr>
              <td><Time {at} /></td>
              <td><Actions terse actions={[{ label: t.restore, about: at, kind: 'danger', confirm: t.restoreAsk, command: command({ restore: at }), run: () => update({ restore: at }) }]} /></td>
            </tr>
          {/each}
        </tbody>
      </table>
    {:else}
      <p class="pad">{t.none}</p>
    {/if}
  </section>
{/if}

<style>
  .top { align-items: start }
</style>
