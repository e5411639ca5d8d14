/** `store.outbox()`: jobs that commit with a transaction of the application's database. */
import { whenFired } from '../../base/cancel-signal.ts';
import { checkNumber } from '../../base/check-number.ts';
import { type NamesOf, readOptions, wrongValue } from '../../base/known-options.ts';
import { waitAtMost } from '../../ports/sleep.ts';
import { tooLarge } from '../../primitives/native/protocol.ts';
import { isTransient } from '../backends/calls/failures.ts';
import { namedKey, nameOfWire } from '../backends/key-layout.ts';
import { Channel } from '../channels/channel.ts';
import { itemIdsOf } from '../items/item-ids.ts';
import { itemOptionNames } from '../items/options.ts';
import { retryDefaultsOf } from '../items/push-args.ts';
import { campaign } from '../locks/lead.ts';
import type { Queue } from '../queues/queue.ts';
import type { Core } from '../runtime/core.ts';
import { handlerContext } from '../runtime/handler-context.ts';
import { perStore } from '../runtime/per-store.ts';
import { text } from '../values/formats.ts';
import type { ItemOptions } from '../writes/item-options.ts';
import type { PushTarget } from '../writes/write-buffer.ts';
import { Relay, type RelayInit } from './relay.ts';
import { encodeRow } from './row.ts';
import { type OutboxRow, type OutboxStatements, Table } from './table.ts';

/** Options of `store.outbox()`. */
export interface OutboxOptions extends OutboxStatements {
  /** How often the relay reads the table without a `wake()`. Default 1,000. */
  readonly pollMs?: number | undefined;
  /** How long `read` or `remove` may take. Default: the store's `timeoutMs`. */
  readonly timeoutMs?: number | undefined;
  /** Stops relaying on this instance, like `stop()`. Default: none. */
  readonly signal?: AbortSignal | undefined;
}

/** Options of an outbox's `row()`: those of any item, except that it can't throw for an id that is taken. */
export interface OutboxRowOptions extends Omit<ItemOptions, 'ifExists'> {
  /** What happens if the id is in use when the row is relayed. Default `ignore`. */
  readonly ifExists?: 'ignore' | 'replace' | 'replace-finished';
}

const optionNames: NamesOf<OutboxOptions> = {
  read: 'function',
  remove: 'function',
  pollMs: 'number',
  timeoutMs: 'number',
  signal: 'signal',
};
const rowOptionNames: NamesOf<OutboxRowOptions> = {
  ...itemOptionNames,
  ifExists: ['ignore', 'replace', 'replace-finished'],
};
/** How long a new outbox's first rows wait to learn what the cluster supports. */
const firstContactMs = 1_000;
/** For the command around a push, and its receipt. */
const envelopeBytes = 16 * 1024;

/** The relays that this instance runs now, by name. */
export const relaysOf = perStore(() => new Map<string, Relay>());

/** A table of your database whose rows become items. One of the instances that open it relays them. */
export class Outbox {
  /** The name given to `store.outbox()`. */
  readonly name: string;
  readonly #core: Core;
  readonly #wakeUps: Channel<string>;
  readonly #firstContact: Promise<unknown>;
  readonly #stopping = new AbortController();
  readonly #stopped: Promise<void>;
  #waking: 'idle' | 'sending' | 'again' = 'idle';

  /** Use `Store.outbox`. @internal */
  constructor(core: Core, name: string, given: OutboxOptions) {
    const { client, clock, phase, logger } = core;
    const options = readOptions(given, optionNames);
    const { pollMs = 1_000, timeoutMs = client.timeoutMs, signal } = options;
    for (const statement of ['read', 'remove'] as const)
      if (typeof given?.[statement] !== 'function')
        throw wrongValue(statement, given?.[statement], 'a function');
    checkNumber('pollMs', pollMs, { min: 1 });
    checkNumber('timeoutMs', timeoutMs, { min: 1 });
    const key = namedKey('outbox', name);
    this.name = name;
    this.#core = core;
    // Outboxes whose long names start alike only wake each other.
    this.#wakeUps = new Channel(core, key.slice(0, 256).toWellFormed(), text);
    // The relay reports a cluster that it cannot use.
    const contact = Promise.allSettled([core.executor.cluster.require('native', 'an outbox', {})]);
    this.#firstContact = waitAtMost(clock, firstContactMs, contact);

    const table = new Table(clock, given, timeoutMs);
    const init = { core, name, prefix: `${key}/receipt/`, table, pollMs };
    const unlisten = whenFired([signal, phase.signal('draining')], (reason) =>
      this.#stopping.abort(reason),
    );
    const task = { action: 'relay an outbox', fields: { outbox: name }, ...this.#limits };
    const relay = () => client.supervise(task, () => this.#relayOnce(init, `${key}/lead`));
    // The caller's async context may hold a transaction, which the statements must not join.
    this.#stopped = (handlerContext.detached(() => core.tasks.run(relay, true)) as Promise<void>)
      .catch((err: unknown) => logger.debug({ err, outbox: name }, 'an outbox was stopped'))
      .finally(unlisten);
  }

  /**
   * Validates and encodes a push, as the columns of a row to insert in your transaction. It needs no quorum.
   * A delay counts from this call.
   *
   * @throws QuorateError `invalid-input`, `invalid-config`, `request-too-large`, and `native-store-required`
   *   for what the cluster did not support when this process last asked
   */
  async row<Given>(
    queue: PushTarget<Given>,
    value: NoInfer<Given>,
    options: OutboxRowOptions = {},
  ): Promise<OutboxRow> {
    options = readOptions(options, rowOptionNames);
    const core = this.#core;
    const { cluster } = core.executor;
    const internals = (queue as Partial<Queue<unknown>> | undefined)?.internals;
    if (internals === undefined)
      throw wrongValue('the queue of row()', queue, 'a queue or workflow');
    const { push: prepared, body } = queue.prepare(value, options);
    const { delayMs, ...push } = prepared;
    const dueMs = delayMs === undefined ? undefined : Math.ceil(core.clock.wallMs() + delayMs);
    const retryDefaults = retryDefaultsOf(internals.context, options);
    const tenant = push.tenant === undefined ? '' : nameOfWire(push.tenant);
    const encoded = await body;

    if (cluster.mode === undefined) await this.#firstContact;
    if (cluster.mode !== undefined) {
      cluster.requireKnown('native', 'an outbox');
      if (internals.context.hasTenants || push.tenant !== undefined)
        cluster.requireKnown('tenants', 'tenants');
      if (push.delayMaxMs !== undefined) cluster.requireKnown('bounded-delays', '`delayMaxMs`');
    }
    const bytes = encoded.length + envelopeBytes;
    if (bytes > cluster.requestBytesMax) throw tooLarge(bytes, cluster.requestBytesMax);
    const settings = internals.settings.storeInBackground();

    const id = itemIdsOf(core).next(0, false);
    const stored = { ...push, id: push.chosen ? push.id : id, retryDefaults };
    const content = { outbox: this.name, id, push: stored, dueMs, settings, value: encoded };
    return { id, tenant, body: encodeRow(content) };
  }

  /** Call it after a commit, so that the relay reads the table now instead of at its next poll. It never fails. */
  wake(): void {
    const relay = relaysOf(this.#core).get(this.name);
    if (relay !== undefined) relay.wake();
    else if (this.#waking === 'idle') void this.#sendWakeUps();
    else this.#waking = 'again';
  }

  /** Stops relaying on this instance, and resolves once another can take over. `row()` and `wake()` still work. */
  stop(): Promise<void> {
    this.#stopping.abort();
    return this.#stopped;
  }

  get #limits(): { signal: AbortSignal } {
    return { signal: this.#stopping.signal };
  }

  async #relayOnce(init: RelayInit, lockKey: string): Promise<void> {
    const core = this.#core;
    await core.executor.cluster.require('native', 'an outbox', this.#limits);
    const held = await campaign(core, lockKey, this.#stopping.signal);
    const relay = new Relay(init, held);
    const relays = relaysOf(core).set(this.name, relay);
    try {
      void this.#receiveWakeUps(relay);
      await relay.run();
    } finally {
      if (relays.get(this.name) === relay) relays.delete(this.name);
      await held.release();
    }
  }

  async #sendWakeUps(): Promise<void> {
    do {
      this.#waking = 'sending';
      await this.#wakeUps.publish('').catch((error: unknown) => this.#reportWakeUp(error));
    } while ((this.#waking as string) === 'again');
    this.#waking = 'idle';
  }

  async #receiveWakeUps(relay: Relay): Promise<void> {
    const wake = (): void => relay.wake();
    try {
      const wakeUps = this.#wakeUps.subscribe({ signal: relay.signal, onGap: wake });
      await wakeUps.ready;
      wake();
      for await (const _ of wakeUps) wake();
    } catch (error) {
      if (!relay.signal.aborted) this.#reportWakeUp(error);
    }
  }

  /** The next poll finds the rows anyway. */
  #reportWakeUp(error: unknown): void {
    const { client, phase } = this.#core;
    const task = { action: "wake an outbox's relay", fields: { outbox: this.name } };
    client.report(task, error, isTransient(error) || phase.hasReached('draining'));
  }
}
