/**
 * Lets processes take turns on a hot value. One that keeps losing stores a ticket with the keys that it
 * needs, and those who would change these keys wait behind it, oldest ticket first. A holder that stays
 * silent is skipped. Tickets only affect speed: every commit is still validated.
 */
import { encodeValue } from '../../machine/value-writer.ts';
import { randomId } from '../../ports/random.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import type { Changes } from '../../primitives/changes.ts';
import { write } from '../../primitives/keys.ts';
import type { Core } from '../runtime/core.ts';
import type { WriteBuffer } from '../writes/write-buffer.ts';
import type { Batch } from './batch.ts';
import type { Commit, Margin } from './commit.ts';
import type { Copy, Ticket } from './copy.ts';
import type { Follower } from './follower.ts';
import { headKey, ticketFolder } from './layout.ts';

/**
 * Losses in a row. Most single ones are chance, and not worth a ticket. After more, the ticket covers the
 * whole machine, and asks for more patience each time.
 */
const losses = { forTicket: 2, forWholeMachine: 3 };
const ticketKeysMax = 1_000;
const patienceMs = { min: 50, max: 5_000 };
/**
 * Handing a turn over is slower than a commit, because a member hears late of other members' commits. So a
 * busy process keeps its turn for a while. Those in line share `commits`, which bounds each one's wait.
 */
const turnMax = { commits: 16, ms: 100 };
/** Rewriting the ticket shows the others that its holder is alive, so it must happen well within their patience. */
const renewAfterMs = patienceMs.min / 2;
/** Removes the ticket of a process that has crashed. */
const ticketTtlMs = 10_000;

/** This process's ticket. */
interface Held {
  readonly id: string;
  readonly keys: ReadonlySet<ByteString>;
  readonly takenMs: number;
  /** The commit that took it, if any. The next one will probably change the same keys. */
  readonly takenBy?: Commit;
  /** How many commits the turn has had, if it goes on. */
  readonly commits?: number;
}

export class Turns {
  readonly #core: Core;
  readonly #follower: Follower;
  readonly #skipped = new WeakSet<Ticket>();
  /** The keys of the tickets that it has waited behind in this turn. */
  readonly #awaitedKeys = new Set<ByteString>();
  #held: Held | undefined;
  #losses = 0;
  /** How long the latest successful or lost attempt took. */
  #attemptMs = 0;

  constructor(core: Core, follower: Follower) {
    this.#core = core;
    this.#follower = follower;
  }

  /** Waits before the commands run, if they would probably have to wait afterwards, and run again. */
  waitEarly(copy: Copy): Promise<void> | undefined {
    const likely = this.#held?.takenBy;
    if (likely === undefined || this.#needsTicket) return undefined;
    return this.#ahead(copy, likely) && this.#waitInLine(copy, likely);
  }

  /** If the commit would defeat an earlier ticket, joins the line, and resolves when it is its turn. */
  wait(batch: Batch, commit: Commit): Promise<void> | undefined {
    if (this.#ahead(batch.copy, commit) === undefined) return undefined;
    if (this.#needsTicket) this.#take(batch, commit.margin);
    return this.#waitInLine(batch.copy, commit);
  }

  /**
   * Makes a commit delete or renew this process's ticket. If it had to wait for a value, it will probably
   * want that again. So a turn's last commit puts it at the back of the line, which saves a write.
   * @returns the ticket that it holds if the commit succeeds
   */
  endWith(
    { reads, hasEffect, copy }: Batch,
    commit: Commit,
    buffer: WriteBuffer,
  ): Held | undefined {
    const held = this.#held;
    if (held === undefined) return undefined;
    const hot = new Set([...this.#awaitedKeys].filter((key) => reads.has(key)));
    if (hot.size === 0 || !hasEffect) return void buffer.setEncoded(this.#keyOf(held), undefined);
    const commits = this.#keepsTurn(held, copy) ? (held.commits ?? 0) + 1 : 0;
    const isRecent = this.#core.clock.monotonicMs() - held.takenMs < renewAfterMs;
    if (commits > 1 && isRecent) return { ...held, takenBy: commit, commits };
    const next = { ...this.#ticket(held.id, hot), takenBy: commit, commits };
    const keptPlace = commits > 0 ? copy.tickets.get(held.id)?.place : undefined;
    buffer.setEncoded(this.#keyOf(next), this.#encode(next, 0, keptPlace), ticketTtlMs);
    return next;
  }

  /** @param next the result of {@link Turns.endWith} */
  won(attemptMs: number, next: Held | undefined): void {
    this.#attemptMs = attemptMs;
    this.#held = next;
    if (!next?.commits) this.#awaitedKeys.clear();
    this.#losses = 0;
  }

  lost(batch: Batch, commit: Commit, attemptMs: number): void {
    this.#attemptMs = attemptMs;
    if (++this.#losses >= losses.forTicket) this.#take(batch, commit.margin);
  }

  /** Gives up the ticket, because there is nothing to commit. */
  leave(): void {
    if (this.#held !== undefined) this.#write({ deletes: [this.#keyOf(this.#held)] }, []);
    this.#held = undefined;
    this.#awaitedKeys.clear();
    this.#losses = 0;
  }

  /** Whether a further commit follows this one. An idle holder would only delay the others. */
  #keepsTurn({ takenBy, commits = 0 }: Held, { tickets }: Copy): boolean {
    const isBusy = takenBy !== undefined;
    const share = turnMax.commits / Math.max(1, tickets.size - 1);
    return isBusy && commits + 2 <= Math.min(share, turnMax.ms / this.#attemptMs);
  }

  /** A ticket may have expired, or never been written. Its holder would then wait behind everybody. */
  get #needsTicket(): boolean {
    const takenMs = this.#held?.takenMs ?? Number.NEGATIVE_INFINITY;
    return this.#core.clock.monotonicMs() - takenMs > ticketTtlMs / 2;
  }

  async #waitInLine(copy: Copy, commit: Commit): Promise<void> {
    const follower = this.#follower;
    const next = (): Ticket | undefined =>
      follower.current?.copy === copy ? this.#ahead(copy, commit) : undefined;
    for (let ticket = next(); ticket !== undefined && !this.#needsTicket; ticket = next()) {
      for (const key of ticket.keys) this.#awaitedKeys.add(key);
      await follower.conditions.until(() => next() !== ticket, { withinMs: ticket.patienceMs });
      if (next() === ticket) this.#skipped.add(ticket);
    }
  }

  /** The oldest ticket before this process's own whose keys the commit changes. */
  #ahead({ tickets }: Copy, commit: Commit): Ticket | undefined {
    const own = this.#held && tickets.get(this.#held.id);
    let oldest: Ticket | undefined;
    for (const [id, ticket] of tickets) {
      const isOlder = ticket.place < ((oldest ?? own)?.place ?? Number.POSITIVE_INFINITY);
      const counts = isOlder && id !== this.#held?.id && !this.#skipped.has(ticket);
      if (counts && ticket.keys.some((key) => commit.changes(key))) oldest = ticket;
    }
    return oldest;
  }

  /** A ticket that is held already keeps its place. */
  #take({ reads, copy }: Batch, margin: Margin | undefined): void {
    const doublings = Math.max(0, this.#losses - losses.forWholeMachine + 1);
    const coversAll = doublings > 0 || reads.size > ticketKeysMax;
    const held = this.#ticket(this.#held?.id, new Set(coversAll ? [headKey] : reads.keys()));
    this.#held = held;
    const changes = { puts: [this.#keyOf(held)], ttlMs: ticketTtlMs };
    this.#write(changes, [this.#encode(held, doublings, copy.tickets.get(held.id)?.place)], margin);
  }

  #ticket(id: string | undefined, keys: Held['keys']): Held {
    const { clock, client } = this.#core;
    return { id: id ?? randomId(client.backend.random), keys, takenMs: clock.monotonicMs() };
  }

  #keyOf({ id }: Held): ByteString {
    return this.#follower.prefix + ticketFolder + id;
  }

  #encode({ keys }: Held, doublings = 0, keptPlace?: number): Uint8Array {
    const wantedMs = Math.max(patienceMs.min, 4 * this.#attemptMs) * 2 ** doublings;
    return encodeValue([[...keys], Math.min(patienceMs.max, wantedMs), keptPlace]);
  }

  #write(changes: Changes, blobs: readonly Uint8Array[], margin?: Margin): void {
    const { executor, logger } = this.#core;
    // With conditions, even none, a write is admitted when pending calls have filled their allowance.
    executor.run(write, { changes, unchanged: [], ...margin }, {}, blobs).catch((err: unknown) => {
      logger.debug({ err }, "could not write a machine's ticket; commands go on without it");
    });
  }
}
