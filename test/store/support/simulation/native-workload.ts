/** The simulation's workload and checks for the features that plain etcd does not support. */
import { expect } from 'vitest';
import { latin1 } from '../../../../src/base/latin1.ts';
import type { SeededRandom } from '../../../../src/base/seeded-random.ts';
import type { KvMachine } from '../../../../src/kv/machine.ts';
import type { QueueState, RecordItem } from '../../../../src/primitives/queue/queue-state.ts';
import { scanRows } from '../../../../src/primitives/records/record-table.ts';
import {
  type CallOptions,
  type ItemRun,
  json,
  PermanentError,
  type QuorateError,
  type Store,
} from '../../../../src/store.ts';
import { all, type VirtualCluster } from '../virtual-cluster.ts';

const options = {
  concurrency: 3,
  groupConcurrency: 1,
  rateLimit: { points: 5, perMs: 1_000 },
  attempts: 100,
  retryMs: 20,
  jitter: 0.5,
  visibilityMs: 3_000,
};
const queueOf = (store: Store) => store.queue('f', json<number>(), options);
const itemOf = (value: number) => ({
  value,
  id: `${value}`,
  group: `${value % 4}`,
  priority: value % 3,
});
const failsPermanently = (value: number): boolean => value % 7 === 6;
const backlog = 8;

export type Outcome = boolean | 'unsure';

/** Whether a call took effect. A result of `false` says that it did not. */
export const outcomeOf = (call: Promise<unknown>): Promise<Outcome> =>
  call.then(
    (result) => result !== false,
    (error: QuorateError) => {
      expect(error.code, error.stack).toBeTypeOf('string');
      return error.maybeApplied && 'unsure';
    },
  );

export class SimulatedFeatures {
  readonly #cluster: VirtualCluster;
  readonly #random: SeededRandom;
  readonly #violations: unknown[] = [];
  /** The outcomes of calls, by item or message. True once any call for it has taken effect. */
  readonly #pushed = new Map<number, Outcome>();
  readonly #cancelled = new Map<number, Outcome>();
  readonly #sent = new Map<number, Outcome>();
  readonly #published = new Map<number, Outcome>();
  readonly #charges = new Map<number, number>();
  /** By instance. A restarted one resumes from its offset. */
  readonly #received: unknown[][] = [[], [], []];
  readonly #starts = new Map<number, RecordItem>();
  #results: Promise<unknown>[] = [];
  #unique = 0;

  constructor(cluster: VirtualCluster, random: SeededRandom) {
    this.#cluster = cluster;
    this.#random = random;
  }

  /** Pushes a backlog, and awaits its results through the faults that follow. */
  async prepare(reliable: Store, faulty: Store): Promise<void> {
    const items = Array.from({ length: backlog }, (_, value) => itemOf(value));
    await queueOf(reliable).pushMany(items);
    for (const { value } of items) this.#pushed.set(value, true);
    this.#results = items.map(({ id }) =>
      queueOf(faulty)
        .result(id)
        .catch(({ code }) => code),
    );
  }

  /** Starts an instance's worker and subscriber. Returns a function that makes one random call. */
  start(store: Store, at: number): (limits: CallOptions) => Promise<unknown> {
    const queue = queueOf(store);
    const topic = store.topic('t');
    const received = this.#received[at]!;
    void queue.work((value, run) => this.#handle(value, run), { concurrency: 2 });
    void (async () => {
      for await (const { value } of topic.subscribe({ after: received.length }))
        received.push(value);
    })();
    const note = async (outcomes: Map<number, Outcome>, key: number, call: Promise<unknown>) => {
      const outcome = await outcomeOf(call);
      if (outcomes.get(key) !== true) outcomes.set(key, outcome || (outcomes.get(key) ?? false));
    };
    return (limits) => {
      const { value, ...item } = itemOf(this.#pushed.size + 1 - this.#random.below(6));
      const choice = this.#random.below(20);
      if (choice < 8) return note(this.#pushed, value, queue.push(value, { ...item, ...limits }));
      if (choice < 9) return note(this.#cancelled, value, queue.cancel(item.id, limits));
      if (choice < 13) return note(this.#sent, value, queue.send(item.id, 'event', value, limits));
      if (choice < 14)
        return queue
          .pause(limits)
          .finally(() => this.#cluster.sleep(300).then(() => queue.resume()));
      const message = this.#unique++;
      return note(this.#published, message, topic.publish(message, limits));
    };
  }

  /** Applies a log entry, and checks the claims in it against the stored items. */
  observe(machine: KvMachine, entry: Uint8Array, apply: () => void): void {
    const text = latin1(entry);
    if (!text.includes('["claim",{"queue":"f"')) return apply();
    const isPaused = machine.store.records.get<QueueState>('#queue/f')?.settings.paused;
    apply();
    const rows = scanRows(
      machine.recordSnapshot(),
      'quorate/queue/f/waiting/',
      'quorate/queue/f/waiting0',
      false,
    );
    const items = Array.from(
      rows,
      ([, row]): RecordItem => JSON.parse(latin1(row).split('\n')[0]!),
    );
    const running = items.filter(({ claim }) => claim !== undefined);
    if (running.length > options.concurrency) this.#violations.push('concurrency');
    if (new Set(running.map(({ group }) => group)).size < running.length)
      this.#violations.push('groupConcurrency');
    for (const item of running.filter(({ claim }) => !this.#starts.has(claim!.token))) {
      this.#starts.set(item.claim!.token, item);
      if (isPaused && !text.includes('"paused":false'))
        this.#violations.push('a start while paused');
      // An item that a crash interrupted keeps its group's slot, also against a later, more urgent one.
      const isAhead = (other: RecordItem): boolean =>
        other.isSuspect === true ||
        ((other.priority! - item.priority! || other.sequence - item.sequence) < 0 &&
          !(item.crashes !== undefined && other.sequence > item.sequence));
      const overtaken = items.find(
        (other) =>
          other.group === item.group &&
          other.sinceMs < item.startedMs! &&
          (other.state === 'delayed' || (other.state === 'waiting' && isAhead(other))),
      );
      if (overtaken !== undefined) this.#violations.push(`${item.id} overtook ${overtaken.id}`);
    }
  }

  /** Call it once the queue is empty. */
  async check(store: Store): Promise<void> {
    const queue = queueOf(store);
    const agree = (outcome: Outcome | undefined, happened: boolean, what: string): void => {
      if (outcome !== 'unsure') expect(happened, what).toBe(outcome ?? false);
    };
    expect(this.#violations).toEqual([]);
    const starts = Array.from(this.#starts.values(), ({ startedMs }) => startedMs!);
    const { points, perMs } = options.rateLimit;
    expect(starts.filter((ms, at) => starts[at + points]! - ms < perMs)).toEqual([]);
    expect(starts.length).toBeGreaterThan(backlog);
    const results = await this.#cluster.within(0, Promise.all(this.#results));
    for (const [value, pushed] of this.#pushed) {
      const item = await queue.get(`${value}`);
      agree(pushed, item !== undefined, `push ${value}`);
      if (item === undefined) continue;
      const { state, result, progress, steps } = item;
      const [charge, wait, sleep] = steps;
      const writes = await all(store.entries({ prefix: `f/${value}/` }));
      expect(writes.map((entry) => entry.value)).toEqual([
        ...(charge ? [`${charge.result}`] : []),
        ...(state === 'completed' ? ['done'] : []),
      ]);
      if (value < backlog) expect(results[value]).toBe(result ?? `item-${state}`);
      agree(this.#cancelled.get(value), state === 'cancelled', `cancel ${value}`);
      if (state === 'cancelled') continue;
      expect([state, progress]).toEqual([failsPermanently(value) ? 'failed' : 'completed', value]);
      expect(+sleep!.endedAt! - +sleep!.startedAt).toBe(200);
      if (wait!.result === undefined) expect(wait!.endedAt).toEqual(wait!.wakeAt);
      else expect([wait!.result, Boolean(this.#sent.get(value))]).toEqual([value, true]);
    }
    const counts = await queue.counts();
    for (const state of ['completed', 'failed', 'cancelled'] as const)
      expect(await all(queue.list(state))).toHaveLength(counts[state]);
    const messages = [...new Set(this.#received[0])];
    expect(this.#received).toEqual([messages, messages, messages]);
    for (const [message, published] of this.#published)
      agree(published, messages.includes(message), `message ${message}`);
  }

  async #handle(value: number, run: ItemRun): Promise<unknown> {
    const random = this.#random;
    const wasCharged = this.#charges.has(value);
    const charge = await run.step('charge', ({ writes }) => {
      if (wasCharged) this.#violations.push(`a recorded step of ${value} ran again`);
      writes.put(`f/${value}/charge/${++this.#unique}`, `${this.#unique}`);
      return this.#unique;
    });
    if ((this.#charges.get(value) ?? charge) !== charge) this.#violations.push('a changed result');
    this.#charges.set(value, charge);
    const wasSent = this.#sent.get(value) === true && !wasCharged;
    const event = await run.waitFor('event', { timeoutMs: 1_000 });
    if (wasSent && event === undefined)
      this.#violations.push(`the early event of ${value} was lost`);
    await run.sleep('sleep', 200);
    await run.progress(value);
    await this.#cluster.sleep(random.below(300));
    run.writes.put(`f/${value}/done/${this.#unique++}`, 'done');
    if (random.below(8) === 0) return run.postpone(100);
    if (random.below(8) === 0) throw new Error('flaky');
    if (failsPermanently(value)) throw new PermanentError('final');
    return charge;
  }
}
