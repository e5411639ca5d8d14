/** A job's stored record, as its leader reads and writes it. Every write is fenced and applies once. */
import { compareBytes } from '../../base/compare-bytes.ts';
import { QuorateError } from '../../base/errors.ts';
import { latin1 } from '../../base/latin1.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import { fromText } from '../../primitives/byte-string.ts';
import { deleteRange, write } from '../../primitives/keys.ts';
import { isRejection } from '../backends/calls/failures.ts';
import { namedKey } from '../backends/key-layout.ts';
import { commitCompletion } from '../locks/completion.ts';
import type { HeldLock } from '../locks/lock.ts';
import type { Core } from '../runtime/core.ts';
import { fenceOf } from '../runtime/options.ts';
import { jsonBytes } from '../values/formats.ts';
import type { EncodedWrites } from '../writes/write-buffer.ts';
import { type JobState, parseJob, type RunRecord, runsKept } from './jobs.ts';

export class JobRecord {
  readonly #core: Core;
  readonly #held: HeldLock;
  readonly #name: string;
  readonly #key: string;
  readonly #runsPrefix: string;
  #revision = 0;

  constructor(core: Core, held: HeldLock, name: string) {
    this.#core = core;
    this.#held = held;
    this.#name = name;
    this.#key = namedKey('schedule', name);
    this.#runsPrefix = `${namedKey('schedule-run', name)}/`;
  }

  async load(): Promise<JobState | undefined> {
    const { kvs } = await this.#core.client.range(rangeRequest(this.#key), {
      signal: this.#held.signal,
    });
    this.#revision = kvs[0]?.modRevision ?? 0;
    return kvs[0] && parseJob(this.#core, this.#name, kvs[0].value);
  }

  /** Waits while the store is full: new runs must not use up the space reserved for completions. */
  async save(state: JobState, deletes: readonly string[] = []): Promise<void> {
    const { client, executor } = this.#core;
    const key = fromText(this.#key);
    const value = jsonBytes(state);
    const args = {
      changes: { puts: [key], deletes: deletes.map(fromText) },
      holding: fenceOf(this.#held),
      unchanged: [{ key, revision: this.#revision }],
    };
    const task = {
      action: 'save the state of a job',
      fields: { job: this.#name },
      signal: this.#held.signal,
      isFinal: isRejection,
    };
    await client.supervise(task, async () => {
      const reply = await executor.run(write, args, {}, [value]);
      this.#revision = reply.value ? reply.revision : await this.#revisionOf(value);
    });
  }

  /** Replaces a "run now" request with its run in one write. */
  acceptRequest(state: JobState): Promise<void> {
    return this.save(state, [namedKey('schedule-request', this.#name)]);
  }

  /** Stores the state of a run that a shutdown interrupted, unless the run has completed meanwhile. */
  async handBack(state: JobState): Promise<void> {
    await commitCompletion(this.#core, this.#held, {
      puts: [[this.#key, jsonBytes(state)]],
      revision: this.#revision,
    });
  }

  /** Records the end of a run together with its writes, and returns the new state. */
  async finish(
    { cron, timeZone, after }: JobState,
    last: RunRecord,
    writes?: EncodedWrites,
  ): Promise<JobState> {
    const advances = !last.manual && last.time > after;
    const state = { cron, timeZone, after: advances ? last.time : after, last };
    // Add a suffix to a manual run's key, because it can have the same time as another run.
    const suffix = last.manual ? `-${String(this.#revision).padStart(16, '0')}` : '';
    const value = jsonBytes(state);
    const puts = [
      [this.#key, value],
      [this.#runsPrefix + last.time + suffix, jsonBytes(last)],
    ] as const;
    const revision = await commitCompletion(this.#core, this.#held, {
      puts,
      revision: this.#revision,
      writes,
    });
    this.#revision = revision ?? (await this.#revisionOf(value));
    return state;
  }

  /** Deletes the oldest runs. If that fails, the call after the next run deletes them. */
  async trimHistory(): Promise<void> {
    const { client, executor } = this.#core;
    const { signal } = this.#held;
    const request = rangeRequest(this.#runsPrefix, { prefix: true, keysOnly: true, limit: 10 });
    try {
      const { kvs, count } = await client.range(request, { signal });
      if (count <= runsKept) return;
      const firstKept = kvs[count - runsKept] ?? kvs.at(-1)!;
      await executor.run(
        deleteRange,
        { key: fromText(this.#runsPrefix), end: latin1(firstKept.key) },
        { signal },
      );
    } catch (error) {
      client.report(
        { action: 'delete old runs of a job', fields: { job: this.#name } },
        error,
        signal.aborted,
      );
    }
  }

  /**
   * Called when a conditional write found the record changed. If it holds `value`, an earlier
   * attempt was applied, and its revision is returned. @throws `lock-lost` otherwise
   */
  async #revisionOf(value: Uint8Array): Promise<number> {
    const [found] = (await this.#core.client.range(rangeRequest(this.#key))).kvs;
    if (found !== undefined && compareBytes(found.value, value) === 0) return found.modRevision;
    const message = `could not update the job "${this.#name}": this instance lost its lock, or the record was changed`;
    throw new QuorateError('lock-lost', message, { details: { key: this.#key } });
  }
}
