/** `queue.schedules`: schedules that are data, each of which pushes an item to its queue at its times. */

import { checkNumber, countOfWire } from '../../base/check-number.ts';
import { QuorateError } from '../../base/errors.ts';
import { readOptions, wrongValue } from '../../base/known-options.ts';
import { escaped, keyBytes } from '../backends/key-layout.ts';
import { checkTenant, idText, ifGiven } from '../items/options.ts';
import type { QueueContext } from '../items/queue-context.ts';
import { type CallOptions, callOptionNames, type WriteOptions } from '../runtime/options.ts';
import { decoded, encodeValue, type Format } from '../values/formats.ts';
import {
  type ListSchedulesOptions,
  type PutScheduleOptions,
  type StoredSchedule,
  settingsOf,
} from './options.ts';
import { afterPause, afterPut, afterResume } from './record.ts';
import { type Edit, ScheduleTable, type Stored } from './table.ts';

/** An item's id adds the time, and may have 1,024 bytes. */
const idBytesMax = 900;
/** Each due time writes the payload to the history again. */
const payloadBytesMax = 4_096;
const pageSchedules = 200;

/** The stored schedules of a queue. They push items as long as any instance has a worker on it. */
export class Schedules<Value, Given = Value> {
  readonly #context: QueueContext<Value>;
  readonly #format: Format<Value, Given>;
  readonly #table: ScheduleTable;

  /** Use `Queue.schedules`. @internal */
  constructor(context: QueueContext<Value>, format: Format<Value, Given>) {
    context.core.scheduledQueues.add(context.name);
    this.#context = context;
    this.#format = format;
    this.#table = new ScheduleTable(context.core, context.name);
  }

  /**
   * Creates or replaces a schedule. Unless `cron`, `timeZone`, `everyMs` or `startAt` changes, it keeps its
   * next time, so every instance may call this at startup. A paused schedule stays paused.
   *
   * @param id up to 900 bytes. Each item's id is this, `@`, and its due time in ISO format.
   * @param value the payload of each item, up to 4 KiB
   * @throws QuorateError `invalid-config`, `invalid-name`, `value-too-large`, `native-store-required`
   */
  async put(id: string, value: Given, options: PutScheduleOptions): Promise<void> {
    const { core, newerPolicy } = this.#context;
    if (core.guard.isInCommand) return core.guard.dropCall();
    const settings = { ...settingsOf(options), version: newerPolicy.version };
    checkTenant(this.#context, options);
    const { signal, timeoutMs, holding } = options;
    const body = await encodeValue(this.#format, value);
    if (body.length > payloadBytesMax)
      throw new QuorateError(
        'value-too-large',
        `the payload of a schedule has ${body.length} bytes, and may have ${payloadBytesMax}: store the rest in a key`,
      );
    await core.executor.cluster.require('native', 'stored schedules', { signal, timeoutMs });
    if (settings.item.tenant !== undefined)
      await core.executor.cluster.require('tenants', 'the option `tenant`', { signal, timeoutMs });
    await this.#change(id, { signal, timeoutMs, holding }, (old, nowMs) => ({
      record: afterPut(old?.record, settings, nowMs),
      body,
    }));
  }

  /** The schedule, or undefined if there is none with this id. */
  async get(id: string, options: CallOptions = {}): Promise<StoredSchedule<Value> | undefined> {
    const key = scheduleIdOf(id);
    const entry = await this.#table.records.entry(key, options);
    return entry && this.#describe(key, entry.value);
  }

  /** The schedules in the order of their ids. Pages are read as they are needed. */
  async *list(options: ListSchedulesOptions = {}): AsyncGenerator<StoredSchedule<Value>, void> {
    const names = { ...callOptionNames, prefix: 'text', after: true, limit: 'number' } as const;
    options = readOptions(options, names);
    const { prefix = '', limit = Infinity, signal, timeoutMs } = options;
    checkNumber('limit', limit);
    let after = ifGiven('after', options.after, afterOf);
    // Not one snapshot, whose revision could be compacted under a slow consumer.
    for (let left = Math.floor(limit); left > 0; left -= pageSchedules) {
      const range = { prefix, after, limit: Math.min(left, pageSchedules) };
      const page = await this.#table.page(range, { signal, timeoutMs });
      for (const { key, value } of page) yield await this.#describe(key, value);
      if (page.length < pageSchedules) return;
      after = page.at(-1)!.key;
    }
  }

  /** Stops pushing until `resume()`, also in a full store. Items that were pushed stay. @returns whether the schedule exists */
  async pause(id: string, options: WriteOptions = {}): Promise<boolean> {
    const edit: Edit = (old) => old && { ...old, record: afterPause(old.record) };
    return this.#table.updateEvenIfFull(scheduleIdOf(id), options, edit);
  }

  /** Undoes `pause()`, and goes on with the first time from now. @returns whether the schedule exists */
  resume(id: string, options: WriteOptions = {}): Promise<boolean> {
    return this.#change(
      id,
      options,
      (old, nowMs) => old && { ...old, record: afterResume(old.record, nowMs) },
    );
  }

  /** Deletes a schedule, also in a full store. Items that were pushed stay. @returns whether it existed */
  delete(id: string, options: WriteOptions = {}): Promise<boolean> {
    return this.#change(id, options, () => undefined);
  }

  async #change(id: string, options: WriteOptions, edit: Edit): Promise<boolean> {
    return this.#table.update(scheduleIdOf(id), options, edit);
  }

  async #describe(id: string, { record, body }: Stored): Promise<StoredSchedule<Value>> {
    const { core, name } = this.#context;
    const { timing, endMs, limit, overlap, missed, item } = record.settings;
    const value = await decoded(this.#format, id, body).catch((err: unknown) => {
      core.logger.debug({ err, queue: name }, 'a schedule is listed without its payload');
      return undefined;
    });
    return {
      id,
      value,
      cron: timing.cron,
      timeZone: timing.timeZone,
      everyMs: timing.everyMs,
      startAt: dateOf(timing.startMs),
      endAt: dateOf(endMs),
      limit: limit && countOfWire(limit),
      overlap,
      missed,
      ...item,
      ...(item.attempts !== undefined && { attempts: countOfWire(item.attempts) }),
      paused: record.paused === true,
      nextAt: dateOf(record.nextMs),
      lastAt: dateOf(record.lastMs),
      lastItemId: record.lastItemId,
      pushed: record.pushed,
      skipped: record.skipped,
    };
  }
}

const dateOf = (timeMs: number | undefined): Date | undefined =>
  timeMs === undefined ? undefined : new Date(timeMs);

function afterOf(name: string, given: string): string {
  const id = idText(given);
  if (typeof id === 'string') return id;
  throw wrongValue(name, given, 'the id of a schedule');
}

/** @throws QuorateError `invalid-name` */
function scheduleIdOf(given: string): string {
  const id = idText(given);
  escaped(id);
  if (keyBytes(id).length <= idBytesMax) return id;
  throw new QuorateError('invalid-name', `a schedule's id has more than ${idBytesMax} bytes`);
}
