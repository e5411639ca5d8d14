/**
 * Sends a command with the copies of its events, which may not fit where the command alone does.
 * A rejection applies nothing, so it tries again within the same timeout:
 * 1. If the request is too large, it writes each copy first, on its own.
 * 2. If the request or the inbox has no room for the events' tags, it leaves those out.
 */

import type { ErrorCode } from '../../base/errors.ts';
import type { Changes } from '../../primitives/changes.ts';
import { write } from '../../primitives/keys.ts';
import type { ItemEvent } from '../../primitives/workflow/events.ts';
import type { Limits } from '../backends/calls/deadline.ts';
import { hasCode, mayBeApplied } from '../backends/calls/failures.ts';
import type { Reply } from '../runtime/calls.ts';
import type { Core } from '../runtime/core.ts';
import { type Copy, copyKeyOf, deleteCopies, encodeCopy } from '../workflows/event-copies.ts';

/** A command whose changes have events. `send` runs it with other changes. */
export interface EventCommand<Value> {
  readonly changes: Changes;
  readonly blobs: readonly Uint8Array[];
  /** What is left of the caller's limits. */
  limits(): Limits;
  send(changes: Changes, blobs: readonly Uint8Array[]): Promise<Reply<Value>>;
}

type Write = Pick<EventCommand<unknown>, 'changes' | 'blobs'>;

const keptMs = 30 * 86_400_000;
export const tooLarge: ErrorCode[] = ['request-too-large', 'message-too-large'];

export const isRejected = (error: unknown, ...codes: ErrorCode[]): boolean =>
  !mayBeApplied(error) && codes.some((code) => hasCode(error, code));

export class CopiedCommand<Value> {
  readonly #core: Core;
  readonly #command: EventCommand<Value>;
  readonly #copies: readonly Copy[];
  /** The events whose copies have been written on their own. */
  readonly #copiedFirst = new Set<ItemEvent>();
  /** Only a rejection, or a reply that a condition has failed, shows that the events were not sent. */
  #mayBeSent = false;

  constructor(core: Core, command: EventCommand<Value>, copies: readonly Copy[]) {
    this.#core = core;
    this.#command = command;
    this.#copies = copies;
  }

  async send(): Promise<Reply<Value>> {
    const untagged = this.#command.changes.events!;
    const events = [...untagged];
    for (const { event, position } of this.#copies) events[position] = event;
    try {
      return await this.#sendCopied(events);
    } catch (error) {
      if (!isRejected(error, 'step-limit', ...tooLarge)) throw error;
      // No worker deletes the copy of an event without a tag.
      return await this.#sendCopied(untagged);
    } finally {
      // Only after the last try, because all tries write the same keys.
      if (!this.#mayBeSent) this.#deleteUnsentCopies();
    }
  }

  async #sendCopied(events: readonly ItemEvent[]): Promise<Reply<Value>> {
    const { changes, blobs } = this.#command;
    const keys = new Set(this.#copies.map(({ event }) => copyKeyOf(event)));
    // A write that sends an event again deletes its old copy, which may have the key of the new one.
    const deletes = changes.deletes?.filter((key) => !keys.has(key));
    const given = { changes: { ...changes, deletes, events }, blobs };
    try {
      return await this.#send(withCopies(this.#copies, given));
    } catch (error) {
      if (!isRejected(error, ...tooLarge)) throw error;
    }
    for (const copy of this.#copies) {
      await this.#writeAlone({ ...copy, unconfirmed: true });
      this.#copiedFirst.add(copy.event);
    }
    return this.#send(given);
  }

  async #send({ changes, blobs }: Write): Promise<Reply<Value>> {
    try {
      const reply = await this.#command.send(changes, blobs);
      this.#mayBeSent = reply.value !== false;
      return reply;
    } catch (error) {
      this.#mayBeSent = mayBeApplied(error);
      throw error;
    }
  }

  #deleteUnsentCopies(): void {
    // An event with an idempotency key shares its copy with an earlier send of it, which may be lost.
    const own = [...this.#copiedFirst].filter(({ idempotencyKey }) => idempotencyKey === undefined);
    void deleteCopies(this.#core, own);
  }

  async #writeAlone(copy: Copy): Promise<void> {
    const { changes, blobs } = withCopies([copy], { changes: {}, blobs: [] });
    try {
      // As a transaction's commit, it is not rejected for the bytes that are pending.
      await this.#core.executor.run(
        write,
        { changes, unchanged: [] },
        this.#command.limits(),
        blobs,
      );
    } catch (error) {
      if (copy.start === undefined || !isRejected(error, ...tooLarge)) throw error;
      await this.#writeAlone({ ...copy, start: undefined });
    }
  }
}

function withCopies(copies: readonly Copy[], { changes, blobs }: Write): Write {
  const { puts = [], ttls = [] } = changes;
  const values = new Map(copies.map((copy) => [copyKeyOf(copy.event), encodeCopy(copy)]));
  const keys = [...values.keys()];
  const ownTtls: Changes['ttls'] = keys.map((key) => [key, keptMs]);
  return {
    changes: { ...changes, puts: [...puts, ...keys], ttls: [...ttls, ...ownTtls] },
    blobs: [...blobs.slice(0, puts.length), ...values.values(), ...blobs.slice(puts.length)],
  };
}
