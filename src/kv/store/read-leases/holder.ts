/**
 * A member's side of read leases. It raises the board's versions as it applies a cache's writes, and only
 * then reports them to the leader. It sets no timer: the application's thread asks for each lease.
 */
import { ByteReader, ByteWriter } from '../../../base/binary.ts';
import { withAdditions } from '../../../base/prototypes.ts';
import type { Member } from '../../../member/member.ts';
import type { Cancel } from '../../../ports/callbacks.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { Logger } from '../../../ports/logger.ts';
import type { Random } from '../../../ports/random.ts';
import type { KvMachine } from '../../machine.ts';
import { leaderRequestKinds, type Proposer } from '../../proposer.ts';
import { type BoardMemory, epochPlace, placeOf, raise } from './board.ts';
import { onCacheWrites } from './cache-writes.ts';
import { leaseMs } from './grants.ts';

/** The holder's share of a lease. The rest covers clocks whose rates differ. */
export const heldMs = 0.9 * leaseMs;
const limits = { timeoutMs: leaseMs };

export interface HolderInit {
  readonly member: Member;
  readonly machine: KvMachine;
  readonly proposer: Proposer;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export class LeaseHolder {
  readonly #init: HolderInit;
  #board: BoardMemory | undefined;
  /** Not the member's id, which another process may take over while this one still holds a lease. */
  #id = 0;
  #subscriptions: Cancel[] = [];
  /** Until then, the leader may be waiting for this member's reports. */
  #reportsUntilMs = 0;
  #isReportDue = false;

  constructor(init: HolderInit) {
    this.#init = init;
  }

  /**
   * @param board the same memory in each call
   * @returns how long the lease lasts from before this call; 0 if there is none
   */
  async renew(board: BoardMemory): Promise<number> {
    const { member, machine, proposer, clock } = this.#init;
    if (proposer.closed || member.isClosing || !member.engine.has('read-leases')) return 0;
    if (this.#board === undefined) this.#attach(board);
    this.#reportsUntilMs = clock.monotonicMs() + 2 * leaseMs;
    const term = await this.#callLeader(true);
    if (term === 0) return 0;
    // It confirms that leader, and applies the writes that did not wait for this grant.
    await proposer.readIndex(limits);
    machine.model.rejectIfCorrupt();
    if (proposer.closed || proposer.leadership.term !== term) return 0;
    return Math.min(heldMs, member.manager?.servesForMs ?? heldMs);
  }

  close(): void {
    for (const cancel of this.#subscriptions.splice(0)) cancel();
    if (this.#board !== undefined) raise(this.#board, epochPlace);
  }

  #attach(board: BoardMemory): void {
    const { machine, random } = this.#init;
    this.#id = random.uint32() * 2 ** 20 + random.below(2 ** 20);
    this.#board = board;
    // The board has missed the writes so far.
    raise(board, epochPlace);
    this.#subscriptions = [
      machine.onReplaced(() => raise(board, epochPlace)),
      onCacheWrites(machine, (keys) => {
        for (const key of keys) raise(board, placeOf(key));
        withAdditions(() => this.#reportSoon());
      }),
    ];
  }

  #reportSoon(): void {
    const { clock, logger } = this.#init;
    if (this.#isReportDue || clock.monotonicMs() > this.#reportsUntilMs) return;
    this.#isReportDue = true;
    Promise.resolve()
      .then(() => {
        this.#isReportDue = false;
        return this.#callLeader(false);
      })
      .catch((err: unknown) =>
        logger.debug({ err }, 'could not report to the grantor of a read lease'),
      );
  }

  async #callLeader(asks: boolean): Promise<number> {
    const { machine, proposer } = this.#init;
    const request = new ByteWriter().byte(leaderRequestKinds.readLease).number(this.#id);
    request.number(machine.appliedIndex).number(Number(asks));
    return new ByteReader(await proposer.callLeader(request.finish(), limits)).number();
  }
}
