/**
 * Collects status reports from the other members. A member that is polled also measures the
 * round-trip time to its peers. Nothing is sent while the console has no viewers.
 */
import type { Member } from '../member/member.ts';
import type { Clock } from '../ports/clock.ts';
import { waitAtMost } from '../ports/sleep.ts';
import type { LinkState, MemberReport } from './protocol.ts';

/** A peer that does not respond within this time is omitted from the update. */
const peerTimeoutMs = 700;
/** The minimum interval between round-trip measurements. */
const measureEveryMs = 900;
/** Older round-trip measurements are ignored. */
const roundTripAgeMsMax = 10_000;

const encoder = new TextEncoder();
const decoder = new TextDecoder();
/** The peer requests: a ping, which gets an empty response, and a request for a report. */
const [ping, reportRequest] = [Uint8Array.of(0), Uint8Array.of(1)];

export interface PeerReportsInit {
  readonly member: Member;
  readonly clock: Clock;
  /** Builds this member's report, without round-trip times. */
  readonly report: () => MemberReport;
}

export class PeerReports {
  readonly #init: PeerReportsInit;
  readonly #roundTrips = new Map<number, { readonly tookMs: number; readonly atMs: number }>();
  #measuredMs = Number.NEGATIVE_INFINITY;

  constructor(init: PeerReportsInit) {
    this.#init = init;
    init.member.onAsked(async ([request]) => {
      if (request !== reportRequest[0]) return new Uint8Array();
      return encoder.encode(JSON.stringify(this.#ownReport()));
    });
  }

  /** The reports of this member and of every peer that responds in time. */
  async reports(): Promise<readonly MemberReport[]> {
    const { member } = this.#init;
    const others = member.engine.peers.connected().map((peer) => this.#fetchReport(peer));
    const peerReports = await Promise.all(others);
    return [this.#ownReport(), ...peerReports.filter((report) => report !== undefined)];
  }

  #ownReport(): MemberReport {
    this.#measure();
    const report = this.#init.report();
    const nowMs = this.#init.clock.monotonicMs();
    const links = report.links.map((link): LinkState => {
      const roundTrip = this.#roundTrips.get(link.to);
      const isKnown =
        link.connected && roundTrip !== undefined && nowMs - roundTrip.atMs < roundTripAgeMsMax;
      return isKnown ? { ...link, roundTripMs: roundTrip.tookMs } : link;
    });
    return { ...report, links };
  }

  /** Pings the peers in the background. The results appear in the next report. */
  #measure(): void {
    const { member, clock } = this.#init;
    const sentMs = clock.monotonicMs();
    if (sentMs - this.#measuredMs < measureEveryMs) return;
    this.#measuredMs = sentMs;
    for (const peer of member.engine.peers.connected()) {
      const arrived = (): void => {
        const atMs = clock.monotonicMs();
        this.#roundTrips.set(peer, { tookMs: atMs - sentMs, atMs });
      };
      member.ask(peer, ping).then(arrived, () => this.#roundTrips.delete(peer));
    }
  }

  /** Undefined if the peer times out, or runs a release that does not support the request. */
  async #fetchReport(peer: number): Promise<MemberReport | undefined> {
    const { member, clock } = this.#init;
    const request = member.ask(peer, reportRequest).catch(() => undefined);
    const response = await waitAtMost(clock, peerTimeoutMs, request);
    return response && (JSON.parse(decoder.decode(response)) as MemberReport);
  }
}
