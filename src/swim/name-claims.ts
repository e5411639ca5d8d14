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

/** Whoever is there answers within so many probe intervals, even after a lost packet or two. */
const answerIntervals = 2;
/** After a farewell, news of the old address is still going round for so many probe intervals. */
const quietIntervals = 5;

/** What this module needs of others. */
export interface NameClaimsHost {
  /** Pings over TCP; `ended` tells whether it was answered. */
  pingOverTcp(options: {
    address: Address;
    message: Uint8Array;
    sequence: number;
    timeoutMs: number;
    ended: (answered: boolean) => void;
  }): void;
  send(to: Address, message: Uint8Array): void;
  /** Two members have our name: asks the others which of them they know by it. */
  askMajority(claimant: Address): void;
}

export class NameClaims {
  readonly #context: Context;
  readonly #table: MemberTable;
  readonly #membership: Membership;
  readonly #host: NameClaimsHost;
  #checking = false;
  #quietUntilMs = Number.NEGATIVE_INFINITY;
  /** For so long somebody may still know us by the address of an earlier run. */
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

  /** Somebody knows our name at another address. */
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
        if (answered) this.#host.askMajority(claim.address);
        else this.#takeOver(claim);
      },
    });
  }

  /**
   * Tells somebody that we are here; after a farewell of the earlier run, if that is not long ago,
   * since until then nobody believes it who still waits for an answer from the old address.
   */
  introduce(to: Address): void {
    const { nowMs, settings } = this.#context;
    if (nowMs > this.#farewellUntilMs) {
      this.#host.send(to, this.#membership.announcement());
      return;
    }
    const { name: node, incarnation } = this.#membership.self;
    this.#host.send(to, encodeDead({ incarnation: incarnation - 1, node, from: node }));
    // Memberlist reads what is alive before what is dead, so the two must not arrive together.
    this.#context.after(settings.gossipIntervalMs, () => {
      if (!this.#membership.hasLeft) this.#host.send(to, this.#membership.announcement());
    });
  }

  /** Ends the earlier run for everybody, and then introduces this one. */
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
    const { address } = claim;
    const alive = encodeAlive({ incarnation: revived, node, address, meta, versions });
    for (const record of this.#table.all()) {
      if (record === self || record.state !== 'alive') continue;
      // Who is dead already cannot leave any more, in memberlist's eyes, unless it was alive again.
      if (claim.state === 'dead') this.#host.send(record.address, alive);
      this.introduce(record.address);
    }
    this.#context.after(settings.gossipIntervalMs, () => this.#membership.announce());
  }
}
