/**
 * Handles the case that peers know this member's name at another address. If a member with that
 * name responds there, a majority vote resolves the conflict. Otherwise the record is from an
 * earlier run that crashed and moved, as containers do. This member then announces a leave on its
 * behalf, so that every implementation accepts the new address immediately instead of after a
 * minute.
 */
import type { Address } from './api.ts';
import type { Context } from './context.ts';
import type { MemberTable } from './member-table.ts';
import { incarnationMax, type Membership, type NameClaim } from './membership.ts';
import { encodeAlive, encodeDead, encodePing } from './wire/messages.ts';

/** A live member responds within this many probe intervals, even if a packet or two is lost. */
const answerIntervals = 2;
/**
 * After this member reclaims its name, gossip about its old address lasts this many probe
 * intervals.
 */
const quietIntervals = 5;

/** The callbacks that name conflict handling depends on. */
export interface NameClaimsHost {
  /** Pings over TCP. Calls `ended` with whether an ack arrived. */
  pingOverTcp(options: {
    address: Address;
    message: Uint8Array;
    sequence: number;
    timeoutMs: number;
    ended: (answered: boolean) => void;
  }): void;
  send(to: Address, message: Uint8Array): void;
  /** Starts a majority vote on which of two members owns our name. */
  startVote(claimant: Address): void;
}

export class NameClaims {
  readonly #context: Context;
  readonly #table: MemberTable;
  readonly #membership: Membership;
  readonly #host: NameClaimsHost;
  #checking = false;
  #quietUntilMs = Number.NEGATIVE_INFINITY;
  /** Until this time, other members may still have the address of our previous process. */
  #farewellUntilMs = Number.NEGATIVE_INFINITY;

  constructor(parts: {
    context: Context;
    table: MemberTable;
    membership: Membership;
    host: NameClaimsHost;
  }) {
    this.#context = parts.context;
    this.#table = parts.table;
    this.#membership = parts.membership;
    this.#host = parts.host;
  }

  /** Handles a report of our name at a different address. */
  contested(claim: NameClaim): void {
    const { nowMs, settings } = this.#context;
    if (this.#checking || nowMs < this.#quietUntilMs || this.#membership.hasLeft) return;
    this.#checking = true;
    const { name, address } = this.#membership.self;
    const sequence = 1;
    this.#host.pingOverTcp({
      address: claim.address,
      message: encodePing({ sequence, node: name, source: { address, name } }),
      sequence,
      timeoutMs: settings.probeIntervalMs * answerIntervals,
      ended: (answered) => {
        this.#checking = false;
        if (this.#membership.hasLeft) return;
        if (answered) this.#host.startVote(claim.address);
        else this.#takeOver(claim);
      },
    });
  }

  /**
   * Announces this member to `to`. Shortly after reclaiming its name at a new address, it first
   * sends a leave for the previous process, because a member that still has the old address would
   * reject the announcement.
   */
  introduce(to: Address): void {
    const { nowMs, settings } = this.#context;
    if (nowMs > this.#farewellUntilMs) {
      this.#host.send(to, this.#membership.announcement());
      return;
    }
    const { name: node, incarnation } = this.#membership.self;
    this.#host.send(to, encodeDead({ incarnation: incarnation - 1, node, from: node }));
    // Delay the announcement: if it arrived with the leave, memberlist would process it first.
    this.#context.after(settings.gossipIntervalMs, () => {
      if (!this.#membership.hasLeft) this.#host.send(to, this.#membership.announcement());
    });
  }

  /**
   * Tells every member that the previous process with our name has left, then announces this one.
   */
  #takeOver(claim: NameClaim): void {
    const { self } = this.#membership;
    const revived = Math.max(self.incarnation, claim.incarnation) + 1;
    if (revived >= incarnationMax) return;
    const { settings, nowMs } = this.#context;
    const { host, port } = claim.address;
    this.#context.count('name-taken-over');
    this.#context.log(
      'info',
      `name conflict resolved: '${self.name}' no longer responds at ${host}:${port}`,
    );
    this.#quietUntilMs = nowMs + settings.probeIntervalMs * quietIntervals;
    this.#farewellUntilMs = nowMs + settings.gossipToTheDeadMs;
    self.incarnation = revived + 1;
    this.#membership.announce();
    const { name: node, meta, versions } = self;
    const alive = encodeAlive({ ...claim, incarnation: revived, node, meta, versions });
    for (const record of this.#table.all()) {
      if (record === self || record.state !== 'alive') continue;
      // Memberlist ignores a leave for a dead member, so revive the old record first.
      if (claim.state === 'dead') this.#host.send(record.address, alive);
      this.introduce(record.address);
    }
    this.#context.after(settings.gossipIntervalMs, () => this.#membership.announce());
  }
}
