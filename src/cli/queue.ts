/** `quorate queue`: inspects and manages the queues of a store. */
import { durationMs } from '../base/duration.ts';
import { printable } from '../base/printable.ts';
import { changeAll, type Place } from '../operator/item-changes.ts';
import { type ItemFilter, matcherOf } from '../operator/item-filter.ts';
import {
  applyToItem,
  applyToSchedule,
  keyQuestionOf,
  schedulesOf,
  sendToItem,
} from '../operator/queues.ts';
import { getItem } from '../primitives/queue/inspect.ts';
import { type ItemState, itemStates } from '../primitives/queue/lifecycle.ts';
import { purgeableStates } from '../primitives/queue/manage.ts';
import { wireName } from '../store/backends/key-layout.ts';
import { scheduledQueues } from '../store/stored-schedules/table.ts';
import {
  bytes,
  type Queue,
  QuorateError,
  type RetryOptions,
  type Store,
  type Tenant,
} from '../store.ts';
import { confirm } from './confirm.ts';
import { followOutput } from './follow-output.ts';
import { asOperator, operatorUsage } from './operator-access.ts';
import {
  itemJson,
  itemTable,
  itemText,
  type QueueRow,
  queueTable,
  retryAdvice,
  type ScheduleRow,
  scheduleTable,
} from './queue-output.ts';
import { listTenants, purgeTenant, showTenant, toggleTenant } from './queue-tenants.ts';
import { type Output, runSubcommand, type Subcommand, usageError } from './subcommands.ts';

export const queueUsage = `quorate queue [list]                         list queues with their counts
quorate queue items QUEUE [STATE]            list the items in a state, or in all
quorate queue show QUEUE ID                  show an item's payload, stack trace and steps
quorate queue output QUEUE ID                follow an item's output until the item ends
quorate queue retry|cancel|discard QUEUE ID  change one item, or many with --all STATE
quorate queue send QUEUE ID EVENT [JSON]     send an event to an item
quorate queue purge QUEUE [STATE]            delete the items in a state, or all that are not running
quorate queue pause|resume QUEUE             stop or resume starting items
quorate queue tenants QUEUE                  list the tenants, largest backlog first
quorate queue show|pause|resume|purge QUEUE --tenant NAME
                                             show, stop or resume one tenant, or cancel its unfinished items
quorate queue schedules [QUEUE]              list stored schedules
quorate queue pause|resume QUEUE SCHEDULE    stop or resume one stored schedule

  STATE is one of: ${itemStates.join(', ')}

  --sample 5s            list: measure throughput over this time
  --limit 50             items, tenants, schedules: the maximum number to list
  --reverse              items: newest first
  --search TEXT          items: only those with this in their id, name, payload or errors
  --since, --until TIME  items: only those pushed from, or before, an ISO time or a time ago such as 2h
  --tenant NAME          items: only those of this tenant
  --prefix TEXT          schedules: only the ids that start with this
  --all STATE            retry, cancel, discard: all items in this state instead of ID
  --from STEP            retry: also run this step and all later ones again
  --keys new|same        retry --from: the idempotency keys of the succeeded steps that run again
  --idempotency-key KEY  send: do nothing if the item has had this event with this key
  --yes                  purge: do not ask first
${operatorUsage}

  Examples: quorate queue items emails failed --json
            quorate queue retry emails --all failed --member 10.0.0.1:7001 --secret-file secret`;

const flagKinds = {
  sample: 'text',
  limit: 'number',
  reverse: 'switch',
  search: 'text',
  since: 'text',
  until: 'text',
  prefix: 'text',
  tenant: 'text',
  all: 'text',
  from: 'text',
  keys: 'text',
  'idempotency-key': 'text',
  yes: 'switch',
} as const;

/** Runs the command. Throws `invalid-config` for invalid arguments, and the store's errors. */
export function queueCommand(args: readonly string[]): Promise<number> {
  return asOperator(args, flagKinds, ({ store }, { flags, positionals }) => {
    const { sample, from, keys, search, since, until, tenant } = flags;
    // Checked before the operands: without a state, `--all` takes the next flag for one.
    const all = flags.all === undefined ? undefined : stateOf(flags.all);
    const open = (name: string) => store.queue(name, bytes);
    const change = (action: 'retry' | 'cancel' | 'discard'): Subcommand => ({
      operands: all === undefined ? ['QUEUE', 'ID'] : ['QUEUE'],
      flags: action === 'retry' ? ['all', 'from', 'keys'] : ['all'],
      run: (name, id) => changeItems(store, action, { name, id, all, from, keys }),
    });
    const toggle = (action: 'pause' | 'resume'): Subcommand =>
      orTenant(store, tenant, (own) => toggleTenant(own, action), {
        operands: ['QUEUE', ...(positionals.length > 2 ? ['SCHEDULE'] : [])],
        run: (name, id) => toggleQueue(store, action, { name, id }),
      });
    return runSubcommand(
      'queue',
      { flags, positionals },
      {
        list: { operands: [], flags: ['sample'], run: () => listQueues(store, sample) },
        items: {
          operands: ['QUEUE', ...(positionals.length > 2 ? ['STATE'] : [])],
          flags: ['limit', 'reverse', 'search', 'since', 'until', 'tenant'],
          run: (name, state) =>
            listItems(
              { core: store.core, queue: wireName(name) },
              tenant === undefined ? open(name) : open(name).tenant(tenant),
              state === undefined ? undefined : stateOf(state),
              {
                ...flags,
                ...{
                  text: search,
                  sinceMs: timeOf(since, 'since'),
                  untilMs: timeOf(until, 'until'),
                },
              },
            ),
        },
        show: orTenant(store, tenant, showTenant, {
          operands: ['QUEUE', 'ID'],
          run: (name, id) => showItem(open(name), id),
        }),
        output: {
          operands: ['QUEUE', 'ID'],
          run: (name, id) => followOutput(store, name, id, flags.json),
        },
        retry: change('retry'),
        cancel: change('cancel'),
        discard: change('discard'),
        send: {
          operands: ['QUEUE', 'ID', 'EVENT', ...(positionals.length > 4 ? ['JSON'] : [])],
          flags: ['idempotency-key'],
          async run(queue, id, name, json = '') {
            const event = { name, json, idempotencyKey: flags['idempotency-key'] };
            const { isAwaited } = await sendToItem(store.core, { queue, id }, event);
            const note = isAwaited ? '' : ' The item is not waiting for it, so it is stored.';
            return { json: { sent: true, isAwaited }, text: `Sent "${printable(name)}".${note}` };
          },
        },
        purge: orTenant(store, tenant, (own) => purgeTenant(own, flags.yes), {
          operands: ['QUEUE', ...(positionals.length > 2 ? ['STATE'] : [])],
          flags: ['yes'],
          run: (name, state) => purge(store, { name, state, yes: flags.yes }),
        }),
        tenants: {
          operands: ['QUEUE'],
          flags: ['limit'],
          run: async (name) =>
            listTenants(store, (await existingQueue(store, name)).name, flags.limit),
        },
        schedules: {
          operands: positionals.length > 1 ? ['QUEUE'] : [],
          flags: ['limit', 'prefix'],
          run: (name) => listSchedules(store, name, flags),
        },
        pause: toggle('pause'),
        resume: toggle('resume'),
      },
    );
  });
}

/** Changes the item `id`, or else all in the state `all`. */
async function changeItems(
  store: Store,
  action: 'retry' | 'cancel' | 'discard',
  given: Record<'name' | 'id', string> &
    Record<'from' | 'keys', string | undefined> & { all: ItemState | undefined },
): Promise<Output> {
  const { name, id, all, from, keys } = given;
  const queue = store.queue(name, bytes);
  if (all !== undefined && from !== undefined)
    throw usageError('--from cannot be used with --all: retry each item by its id');
  const options = retryOptionsOf(from, keys);
  if (all === undefined && action === 'retry') return retryItem(queue, id, options);
  if (all === undefined) await applyToItem(queue, action, id);
  const place = { core: store.core, queue: wireName(name) };
  const json = all === undefined ? { changed: 1 } : await changeAll(place, action, all);
  const { changed, runNoStep } = json;
  const note = runNoStep ? `, but in ${runNoStep} no step runs again: ${retryAdvice}` : '';
  const done = { retry: 'Retried', cancel: 'Cancelled', discard: 'Discarded' }[action];
  return { json, text: `${done} ${changed} item${changed === 1 ? '' : 's'}${note}.` };
}

/** With `--tenant`, a subcommand applies to that tenant instead of the whole queue. */
function orTenant(
  store: Store,
  tenant: string | undefined,
  run: (tenant: Tenant<Uint8Array>) => Promise<Output>,
  whole: Subcommand,
): Subcommand {
  if (tenant === undefined) return whole;
  return {
    operands: ['QUEUE'],
    flags: [...(whole.flags ?? []), 'tenant'],
    run: async (name) =>
      run(store.queue((await existingQueue(store, name)).name, bytes).tenant(tenant)),
  };
}

/** With `id`, it pauses or resumes that schedule. */
async function toggleQueue(
  store: Store,
  action: 'pause' | 'resume',
  { name, id }: { readonly name: string; readonly id: string | undefined },
): Promise<Output> {
  const json = { paused: action === 'pause' };
  if (id !== undefined) {
    await applyToSchedule(store.core, name, action, id);
    return { json, text: `Schedule "${printable(id)}" ${action}d.` };
  }
  // Pausing a misspelt name would create that queue and leave the real one running.
  await existingQueue(store, name);
  await store.queue(name, bytes)[action]();
  return { json, text: `Queue "${printable(name)}" ${action}d.` };
}

async function existingQueue(store: Store, name: string): Promise<QueueRow> {
  const found = (await store.queues()).find((queue) => queue.name === name);
  if (found !== undefined) return found;
  throw usageError(`there is no queue "${name}": \`quorate queue\` lists them`);
}

async function listItems(
  place: Place,
  queue: Pick<Queue<Uint8Array>, 'counts' | 'list'>,
  state: ItemState | undefined,
  options: ItemFilter & { readonly limit: number | undefined; readonly reverse: boolean },
): Promise<Output> {
  const { limit = 50, reverse, text, sinceMs, untilMs } = options;
  const matches = matcherOf(options);
  const counts = state === undefined ? await queue.counts() : undefined;
  const items = [];
  for (const each of itemStates.filter((each) => (counts ? counts[each] > 0 : each === state))) {
    if (items.length >= limit) break;
    const scanned = (text ?? sinceMs ?? untilMs) === undefined ? limit : Infinity;
    for await (const item of queue.list(each, { limit: scanned, reverse })) {
      const steps =
        text && item.steps.some((step) => 'error' in step) ? await storedSteps(place, item.id) : [];
      const pushedMs = item.pushedAt?.getTime();
      if (matches({ ...item, steps, pushedMs }) && items.push(item) >= limit) break;
    }
  }
  if (options.limit === undefined && items.length === limit)
    console.error(`The list stops at ${limit} items. Pass --limit to list more.`);
  return { json: items.map(itemJson), text: itemTable(items) };
}

/** A listed step has only the message of its error, and a search also reads the causes. */
async function storedSteps({ core, queue }: Place, id: string) {
  return (await core.executor.run(getItem, { queue, id: wireName(id) })).value?.steps;
}

/** An ISO time, which is local unless it has an offset, or a duration before now. */
function timeOf(text: string | undefined, flag: string): number | undefined {
  if (text === undefined) return undefined;
  if (!/^\d{4}-/.test(text)) return Date.now() - durationMs(text, `-${flag}`);
  // A bare date would be parsed as UTC.
  const ms = Date.parse(text.length === 10 ? `${text}T00:00` : text);
  if (!Number.isNaN(ms)) return ms;
  throw usageError(`--${flag} "${text}" is not a time: use one such as 2027-01-08T09:30, or 2h`);
}

async function listSchedules(
  { core }: Store,
  name: string | undefined,
  flags: { readonly limit: number | undefined; readonly prefix: string | undefined },
): Promise<Output> {
  const { limit = 50, prefix } = flags;
  const rows: ScheduleRow[] = [];
  for (const queue of name === undefined ? await scheduledQueues(core) : [name])
    for await (const each of schedulesOf(core, queue).list({ prefix, limit: limit - rows.length }))
      rows.push({ queue, ...each });
  if (flags.limit === undefined && rows.length === limit)
    console.error(`The list stops at ${limit} schedules. Pass --limit to list more.`);
  return { json: rows.map(itemJson), text: scheduleTable(rows) };
}

async function purge(
  store: Store,
  given: { readonly name: string; readonly state: string | undefined; readonly yes: boolean },
): Promise<Output> {
  const state = given.state === undefined ? undefined : stateOf(given.state);
  if (state === 'running') throw usageError('running items cannot be purged: cancel them first');
  const states = state === undefined ? purgeableStates : [state];
  const { name, counts } = await existingQueue(store, given.name);
  const found = states.filter((each) => counts[each] > 0).map((each) => `${counts[each]} ${each}`);
  let deleted = 0;
  if (found.length > 0) {
    await confirm(`delete the items of queue "${printable(name)}" (${found.join(', ')})`, given);
    for (const each of states) deleted += await store.queue(name, bytes).purge(each);
  }
  return { json: { deleted }, text: `Deleted ${deleted} item${deleted === 1 ? '' : 's'}.` };
}

async function listQueues(store: Store, sample: string | undefined): Promise<Output> {
  const queues = await (sample === undefined
    ? store.queues()
    : sampleQueues(store, durationMs(sample, '-sample')));
  return { json: queues, text: queueTable(queues) };
}

async function sampleQueues(store: Store, sampleMs: number): Promise<QueueRow[]> {
  const before = new Map(
    (await store.queues()).map(({ name, totals }) => [name, totals.completed]),
  );
  const startMs = performance.now();
  await new Promise((resolve) => setTimeout(resolve, sampleMs));
  const queues = await store.queues();
  const seconds = (performance.now() - startMs) / 1_000;
  return queues.map((queue) => ({
    ...queue,
    completedPerSecond:
      Math.max(0, queue.totals.completed - (before.get(queue.name) ?? 0)) / seconds,
  }));
}

function retryOptionsOf(from: string | undefined, keys: string | undefined): RetryOptions {
  if (keys === undefined) return from === undefined ? {} : { from };
  if (from === undefined)
    throw usageError('--keys needs --from: no other retry repeats a succeeded step');
  if (keys === 'new' || keys === 'same') return { from, keys };
  throw usageError(`unknown --keys "${keys}": use new or same`);
}

function askForKeys(error: unknown): never {
  const question = keyQuestionOf(error);
  if (question === undefined) throw error;
  const { steps, count } = question;
  const rest = count > steps.length ? ` and ${count - steps.length} more` : '';
  throw usageError(
    `the run went on after a failure, so it may have undone steps that this retry repeats. These succeeded: ${steps.map(printable).join(', ')}${rest}. Add --keys new to do all of them again, also any that were not undone, or --keys same if none was undone`,
  );
}

async function retryItem(
  queue: Queue<Uint8Array>,
  id: string,
  options: RetryOptions,
): Promise<Output> {
  const item = options.from === undefined ? await queue.get(id).catch(withoutSteps) : undefined;
  await applyToItem(queue, 'retry', id, options).catch(askForKeys);
  if (!item?.retryRunsNoStep) return { json: { changed: 1 }, text: 'Retried 1 item.' };
  const text = `Retried 1 item, but no step runs again: ${retryAdvice}.`;
  return { json: { changed: 1, retryRunsNoStep: true }, text };
}

/** Plain etcd has no `get()`, and no steps either. */
function withoutSteps(error: unknown): undefined {
  if (error instanceof QuorateError && error.code === 'native-store-required') return undefined;
  throw error;
}

async function showItem(queue: Queue<Uint8Array>, id: string): Promise<Output> {
  const item = await queue.get(id);
  if (item !== undefined) return { json: itemJson(item), text: itemText(item) };
  throw new QuorateError('item-not-found', `queue "${queue.name}" has no item "${id}"`);
}

function stateOf(word: string): ItemState {
  const state = itemStates.find((each) => each === word);
  if (state !== undefined) return state;
  throw usageError(`unknown state "${word}": use one of ${itemStates.join(', ')}`);
}
