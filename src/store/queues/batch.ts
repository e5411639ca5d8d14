/**
 * One call of a batch handler. Each item has an ordinary attempt, whose handler joins the batch and settles
 * with it. So items complete, fail, time out and stop one by one, by the rules of single jobs.
 */
import { CancelController } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { nameOfWire } from '../backends/key-layout.ts';
import { runIdOf } from '../items/held-item.ts';
import { runWork } from '../runtime/handler-context.ts';
import { HandlerSignal, withSignal } from '../runtime/handler-signal.ts';
import { Work } from '../runtime/work.ts';
import type { BatchItem, BatchRun } from './batch-options.ts';
import type { Handling } from './handling.ts';
import type { ItemAttempt } from './item-attempt.ts';
import { isStuck } from './stuck-handlers.ts';

export type BatchHandler = (items: BatchItem<unknown>[], run: BatchRun) => unknown;

interface Member {
  readonly item: BatchItem<unknown>;
  readonly outcome: PromiseWithResolvers<void>;
  failure?: { readonly error: unknown; readonly isShared?: boolean };
}

export class Batch {
  readonly #handler: BatchHandler;
  readonly #abandonAfterMs: number;
  readonly #attempts: readonly ItemAttempt[];
  readonly #members = new Map<ItemAttempt, Member>();
  /** The attempts that have neither joined nor ended, as one does whose payload is invalid. */
  readonly #expected: Set<ItemAttempt>;
  /** Those whose outcome can still count. */
  readonly #live: Set<ItemAttempt>;
  readonly #signal: HandlerSignal;
  readonly #work: Work;
  readonly #ended = new CancelController();
  #unreported: number;
  #hasReturned = false;

  constructor(attempts: readonly ItemAttempt[], handler: BatchHandler, abandonAfterMs: number) {
    const { work, context } = attempts[0]!;
    const { name, clock, start } = work.init;
    this.#attempts = attempts;
    this.#handler = handler;
    this.#abandonAfterMs = abandonAfterMs;
    this.#expected = new Set(attempts);
    this.#live = new Set(attempts);
    this.#unreported = attempts.length;
    this.#signal = new HandlerSignal(context.core.clock);
    this.#work = new Work({ name: `${name}/batch`, clock, start });
  }

  /** @param bodies the payloads, by the `blob` of each attempt */
  start(bodies: readonly Uint8Array[]): void {
    for (const attempt of this.#attempts) {
      attempt.batch = this;
      void attempt
        .run(bodies[attempt.details.blob]!, (handling) => this.#join(attempt, handling))
        .then(() => this.#arrived(attempt));
    }
  }

  /** The batch's signal fires for an interruption, and once every item is cancelled or has timed out. */
  aborted(attempt: ItemAttempt): void {
    const { reason, interruption } = attempt.signal;
    if (attempt.signal.isCutShort) this.#signal.take();
    this.#live.delete(attempt);
    const isNeeded = interruption === undefined && this.#live.size > 0;
    if (isNeeded || this.#signal.reason !== undefined) return;
    this.#signal.abort(() => reason, interruption);
    void isStuck(attempt, this.#abandonAfterMs, this.#ended).then((is) => {
      if (is) for (const each of this.#attempts) each.abandon();
    });
  }

  /** Idempotency keys that name no item are held for a retry until all have completed. */
  reported(): void {
    if (--this.#unreported > 0 || !this.#attempts.every(({ work }) => work.hasSucceeded)) return;
    this.#work.succeeded(this.#attempts[0]!.context.core.work);
  }

  /** Whether the attempt has failed only because the handler threw for several items. */
  shares(attempt: ItemAttempt): boolean {
    return this.#members.get(attempt)?.failure?.isShared === true;
  }

  #join(attempt: ItemAttempt, { value, writes }: Handling<ItemAttempt>): Promise<void> {
    const { details } = attempt;
    const id = runIdOf(attempt);
    const fail = (error: unknown): void => {
      if (this.#hasReturned)
        throw new QuorateError(
          'invalid-config',
          `fail() of item "${id}" came after its batch had returned: await everything that can fail an item`,
        );
      member.failure ??= { error };
    };
    const member: Member = {
      item: {
        id,
        name: details.name,
        value,
        attempt: details.attempt,
        tenant: details.tenant && nameOfWire(details.tenant),
        group: details.group ? nameOfWire(details.group) : undefined,
        writes: writes.root(),
        fail,
      },
      outcome: Promise.withResolvers(),
    };
    this.#members.set(attempt, member);
    this.#arrived(attempt);
    return member.outcome.promise;
  }

  #arrived(attempt: ItemAttempt): void {
    if (!this.#expected.delete(attempt)) return;
    if (!this.#members.has(attempt)) this.#live.delete(attempt);
    if (this.#expected.size === 0) void this.#run();
  }

  /** Never rejects. */
  async #run(): Promise<void> {
    const signal = this.#signal;
    const items = this.#attempts.flatMap((attempt) =>
      this.#live.has(attempt) ? this.#members.get(attempt)!.item : [],
    );
    let thrown: Member['failure'];
    try {
      // It can have fired while some items waited for their payload or for the bucket.
      if (items.length === 0 || signal.reason !== undefined) throw signal.reason;
      const run = withSignal({ finish: signal.finish }, signal);
      await runWork({ work: this.#work, signals: [signal] }, () => this.#handler(items, run));
      if (signal.voidedBy() !== undefined) throw signal.reason;
      this.#hasReturned = true;
    } catch (error) {
      thrown = { error, isShared: items.length > 1 };
    }
    signal.end();
    this.#ended.fire(undefined);
    for (const [attempt, member] of this.#members) {
      attempt.signal.hasPushedSince ||= signal.hasPushedSince;
      if (thrown !== undefined) member.failure ??= thrown;
      // The batch's own signal has decided whether its return counts.
      if (member.failure === undefined) member.outcome.resolve(attempt.signal.finish());
      else member.outcome.reject(member.failure.error);
    }
  }
}
