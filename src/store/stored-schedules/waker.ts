/**
 * Pushes the items of a queue's schedules when they are due. The queue's workers elect one of them for
 * that, only to save work: firing a schedule early, twice or concurrently is harmless.
 */
import { CancelController, type CancelSignal, whenFired } from '../../base/cancel-signal.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import { getItem } from '../../primitives/queue/inspect.ts';
import { isFinished } from '../../primitives/queue/queue-state.ts';
import { hasCode } from '../backends/calls/failures.ts';
import { wireName } from '../backends/key-layout.ts';
import { describePush } from '../items/push-args.ts';
import type { QueueContext } from '../items/queue-context.ts';
import { changesOf } from '../keys/changes.ts';
import { campaign } from '../locks/lead.ts';
import { derivedId } from '../writes/derived-ids.ts';
import type { PreparedPush } from '../writes/write-buffer.ts';
import { afterDue, type ScheduleRecord } from './record.ts';
import { type Due, ScheduleTable, type Stored } from './table.ts';

/** Few enough that other calls never queue behind many of them. */
const firedAtOnce = 32;
/** Most scans find one due entry, and need only the next one's time. */
const firstPageSize = 2;
/** Timers do not follow the wall clock, so a long wait reads it again at this interval. */
const recheckMs = 30_000;
/** How soon a worker notices that its role has gained access. */
const deniedMs = 60_000;

/** Resolves once `quit` has fired, and another worker can take over. */
export async function runSchedules(context: QueueContext, quit: CancelSignal): Promise<void> {
  const { core, name } = context;
  const table = new ScheduleTable(core, name);
  const task = { action: 'push scheduled items', fields: { queue: name }, signal: quit };
  await core.client.persist(task, async () => {
    await untilScheduled(context, table, quit);
    core.scheduledQueues.add(name);
    const held = await campaign(core, table.leadKey, quit);
    try {
      await new Waker(context, table, held.signal).run();
    } finally {
      await held.release();
    }
  });
}

/** Most queues have no schedules, and their workers then need neither a session nor a lock. */
async function untilScheduled(
  { core, name }: QueueContext,
  table: ScheduleTable,
  signal: CancelSignal,
): Promise<void> {
  const { key, rangeEnd: end } = table.indexRange;
  const first = rangeRequest(key, { end, limit: 1, keysOnly: true });
  for (let level: 'info' | 'debug' = 'info'; ; level = 'debug')
    try {
      const { kvs, revision: after } = await core.client.range(first, { signal });
      if (kvs.length > 0) return;
      for await (const _ of changesOf(core.client, table.indexRange, { signal, after })) return;
    } catch (err) {
      if (hasCode(err, 'compacted')) continue;
      if (!hasCode(err, 'access-denied')) throw err;
      const text = 'this worker may not read stored schedules, and leaves them to other workers';
      core.logger[level]({ err, queue: name }, text);
      await core.client.rest(deniedMs, signal);
    }
}

class Waker {
  readonly #context: QueueContext;
  readonly #table: ScheduleTable;
  readonly #signal: AbortSignal;
  /** The earliest time that the last scan has left, or that was indexed since it began. */
  #nextMs = 0;
  /** The earliest time that the last scan could not fire. A `put()` may repair it without moving it. */
  #invalidMs = Infinity;
  /** Ends the current wait. */
  #changed = new CancelController();

  constructor(context: QueueContext, table: ScheduleTable, signal: AbortSignal) {
    this.#context = context;
    this.#table = table;
    this.#signal = signal;
  }

  /** Rejects once the signal has fired, or if a request fails. */
  async run(): Promise<void> {
    const { revision } = await this.#table.overdue({ signal: this.#signal });
    whenFired([this.#signal], () => this.#changed.fire(undefined));
    await Promise.race([this.#watchIndex(revision), this.#fireOnTime()]);
  }

  async #watchIndex(after: number): Promise<void> {
    const { client } = this.#context.core;
    const changes = changesOf(client, this.#table.indexRange, { signal: this.#signal, after });
    for await (const { type, kv } of changes)
      if (type === 'put') this.#scanBy(this.#table.timeMsOf(kv.key));
  }

  #scanBy(timeMs: number): void {
    if (timeMs >= this.#nextMs) return;
    this.#nextMs = timeMs;
    this.#changed.fire(undefined);
  }

  async #fireOnTime(): Promise<never> {
    const { client, clock } = this.#context.core;
    for (;;) {
      // Earlier times have only tombstones, which a scan would have to pass.
      const fromMs = Math.min(this.#nextMs, this.#invalidMs);
      this.#nextMs = this.#invalidMs = Infinity;
      this.#scanBy(await this.#fireAllDue(fromMs));
      while (clock.wallMs() < this.#nextMs && !this.#signal.aborted) {
        this.#changed = new CancelController();
        await client.rest(Math.min(this.#nextMs - clock.wallMs(), recheckMs), this.#changed);
      }
    }
  }

  /** Scans the index once, so that an entry that stays blocks no other. Returns the next due time. */
  async #fireAllDue(fromMs: number): Promise<number> {
    const { clock } = this.#context.core;
    let after: Due = { timeMs: fromMs, id: '' };
    for (let limit = firstPageSize; ; limit = firedAtOnce) {
      const entries = await this.#table.upcoming(limit, after, { signal: this.#signal });
      const nowMs = clock.wallMs();
      const due = entries.filter(({ timeMs }) => timeMs <= nowMs);
      await Promise.all(
        due.map((each) => this.#fire(each).catch((error) => this.#skipInvalid(each, error))),
      );
      if (due.length < limit) return entries[due.length]?.timeMs ?? Infinity;
      after = due.at(-1)!;
    }
  }

  /** Such as one with a time zone that this process's Node lacks, or whose item's id another tenant holds. It stays overdue. */
  #skipInvalid({ id, timeMs }: Due, error: unknown): void {
    const codes = ['invalid-input', 'invalid-config', 'item-exists'] as const;
    if (!codes.some((code) => hasCode(error, code))) throw error;
    this.#invalidMs = Math.min(this.#invalidMs, timeMs);
    const { core, name } = this.#context;
    core.client.report({ action: 'read a stored schedule', fields: { queue: name, id } }, error);
  }

  #fire(due: Due): Promise<void> {
    const { id, timeMs } = due;
    const table = this.#table;
    return table.records.transaction(
      async (txn) => {
        const old = await txn.get(id);
        if (old?.record.nextMs !== timeMs) return table.unindex(txn, due);
        const isBusy = await this.#isBusy(old.record);
        const nowMs = Math.floor(this.#context.core.clock.wallMs());
        const next = { ...old, record: afterDue(old.record, { id, nowMs, isBusy }) };
        table.replace(txn, id, old, next);
        if (next.record.pushed > old.record.pushed)
          txn.push({ prepare: () => this.#itemOf(next) }, undefined);
      },
      { signal: this.#signal },
    );
  }

  async #isBusy({ settings, lastItemId }: ScheduleRecord): Promise<boolean> {
    if (settings.overlap || lastItemId === undefined) return false;
    const { core, queue } = this.#context;
    const args = { queue, id: wireName(lastItemId) };
    const { value: item } = await core.executor.run(getItem, args, { signal: this.#signal });
    return item !== null && !isFinished(item.state);
  }

  #itemOf({ record: { settings, lastMs, lastItemId }, body }: Stored): PreparedPush {
    const context = { ...this.#context, newerPolicy: { version: settings.version } };
    // A schedule from before the queue had tenants goes on without one.
    const { id, push } = describePush(context, { tenant: null, ...settings.item, id: lastItemId! });
    if (push.tenant !== undefined) Object.assign(push, { isScheduled: true });
    // If a recovery repeats this push, the item's steps get the same idempotency keys.
    const incarnation = derivedId({
      timeMs: lastMs!,
      path: ['stored-schedule', push.queue, push.id],
    });
    return { id, push: Object.assign(push, { incarnation, trace: undefined }), body };
  }
}
