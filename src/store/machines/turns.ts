/**
 * Lets processes take turns on a hot value. One that loses a commit stores a ticket with the keys that it
 * needs, and those who would change these keys wait behind it, oldest ticket first. A holder that stays
 * silent is skipped. Tickets only affect speed: every commit is still validated.
 */
import { encodeValue } from '../../machine/value-writer.ts';
import { randomId } from '../../ports/random.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import type { Changes } from '../../primitives/changes.ts';
import { write } from '../../primitives/keys.ts';
import type { Core } from '../runtime/core.ts';
import type { Batch } from './batch.ts';
import type { Commit, Margin } from './commit.ts';
import type { Copy, Ticket } from './copy.ts';
import type { Follower } from './follower.ts';
import { headKey, ticketFolder } from './layout.ts';

/** After this many losses in a row, a ticket covers the whole machine, and asks for more patience. */
const lossesMax = 3;
const ticketKeysMax = 1_000;
const patienceMs = { min: 50, max: 5_000 };
/** Removes the ticket of a process that has crashed. */
const ticketTtlMs = 10_000;

export class Turns {
  readonly #core: Core;
  readonly #follower: Follower;
  readonly #id: string;
  readonly #skipped = new WeakSet<Ticket>();
  #isHeld = false;
  #takenMs = 0;
  #losses = 0;
  /** How long the latest successful or lost attempt took. */
  #attemptMs = 0;

  constructor(core: Core, follower: Follower) {
    this.#core = core;
    this.#follower = follower;
    this.#id = randomId(core.client.backend.random);
  }

  /** The key of this process's ticket, which its next commit deletes. */
  get heldKey(): ByteString | undefined {
    return this.#isHeld ? ticketFolder + this.#id : undefined;
  }

  /** If the commit would defeat an earlier ticket, joins the line, and resolves when it is its turn. */
  wait(batch: Batch, commit: Commit): Promise<void> | undefined {
    if (this.#ahead(batch.copy, commit) === undefined) return undefined;
    const mayHaveExpired = this.#core.clock.monotonicMs() - this.#takenMs > ticketTtlMs / 2;
    if (!this.#isHeld || mayHaveExpired) this.#take(batch, commit.margin);
    return this.#waitInLine(batch.copy, commit);
  }

  won(attemptMs: number): void {
    this.#attemptMs = attemptMs;
    this.#isHeld = false;
    this.#losses = 0;
  }

  lost(batch: Batch, commit: Commit, attemptMs: number): void {
    this.#attemptMs = attemptMs;
    this.#losses++;
    this.#take(batch, commit.margin);
  }

  /** Gives up the ticket, because there is nothing to commit. */
  leave(): void {
    const key = this.heldKey;
    if (key !== undefined) this.#write({ deletes: [this.#follower.prefix + key] }, []);
    this.#isHeld = false;
    this.#losses = 0;
  }

  async #waitInLine(copy: Copy, commit: Commit): Promise<void> {
    const follower = this.#follower;
    const next = (): Ticket | undefined =>
      follower.current?.copy === copy ? this.#ahead(copy, commit) : undefined;
    for (let ticket = next(); ticket !== undefined; ticket = next()) {
      await follower.conditions.until(() => next() !== ticket, { withinMs: ticket.patienceMs });
      if (next() === ticket) this.#skipped.add(ticket);
    }
  }

  /** The oldest ticket before this process's own whose keys the commit changes. */
  #ahead({ tickets }: Copy, commit: Commit): Ticket | undefined {
    const own = this.#isHeld ? tickets.get(this.#id) : undefined;
    let oldest: Ticket | undefined;
    for (const [id, ticket] of tickets) {
      const isOlder = ticket.created < ((oldest ?? own)?.created ?? Number.POSITIVE_INFINITY);
      const counts = isOlder && id !== this.#id && !this.#skipped.has(ticket);
      if (counts && ticket.keys.some((key) => commit.changes(key))) oldest = ticket;
    }
    return oldest;
  }

  #take({ reads }: Batch, margin: Margin | undefined): void {
    const extraLosses = this.#losses - lossesMax + 1;
    const coversAll = extraLosses > 0 || reads.size > ticketKeysMax;
    const wantedMs = Math.max(patienceMs.min, 4 * this.#attemptMs) * 2 ** Math.max(0, extraLosses);
    const ticket = [coversAll ? [headKey] : [...reads.keys()], Math.min(patienceMs.max, wantedMs)];
    this.#isHeld = true;
    this.#takenMs = this.#core.clock.monotonicMs();
    const puts = [this.#follower.prefix + this.heldKey];
    this.#write({ puts, ttlMs: ticketTtlMs }, [encodeValue(ticket)], margin);
  }

  #write(changes: Changes, blobs: readonly Uint8Array[], margin?: Margin): void {
    const { executor, logger } = this.#core;
    // With conditions, even none, a write is admitted when pending calls have filled their allowance.
    executor.run(write, { changes, unchanged: [], ...margin }, {}, blobs).catch((err: unknown) => {
      logger.debug({ err }, "could not write a machine's ticket; commands go on without it");
    });
  }
}
