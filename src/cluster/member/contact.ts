/**
 * The time during which this member could have heard from the others. While it is paused or hears no
 * majority of the voters, the fault may be its own or the network's, so that time is nobody's silence.
 * Every member keeps track, because a new coordinator also judges the time before its election.
 */
import { peerDefaults } from '../../engine/peers/peer-settings.ts';
import { majority } from '../../raft/quorum.ts';
import { calmMs } from '../pacer.ts';

interface Outage {
  readonly fromMs: number;
  /** Infinite while it lasts. */
  readonly untilMs: number;
}

export interface ContactHost {
  nowMs(): number;
  /** For each voter: how long it has been silent, and whether it is connected. */
  voters(): readonly { readonly silentMs: number; readonly isUp: boolean }[];
}

const outagesMax = 64;
/** An idle connection is pinged within this time. */
const quietMsMax = 1.5 * peerDefaults.pingAfterMs;

export class Contact {
  readonly #host: ContactHost;
  /** Ascending, without overlaps. */
  #outages: Outage[] = [];

  constructor(host: ContactHost) {
    this.#host = host;
  }

  /** @param blockedMs how long this process has just been blocked or paused */
  step(blockedMs: number, failAfterMs: number): void {
    const nowMs = this.#host.nowMs();
    const voters = this.#host.voters();
    const quietMs = Math.min(quietMsMax, Math.max(2 * calmMs, failAfterMs / 2));
    const heard = voters.filter(({ isUp, silentMs }) => isUp && silentMs < quietMs);
    const needed = majority(voters.length);
    const last = this.#outages.at(-1);
    if (last?.untilMs === Infinity) this.#outages.splice(-1, 1, { ...last, untilMs: nowMs });
    if (blockedMs > 0) this.#add(nowMs - blockedMs, nowMs);
    if (heard.length >= needed) return;
    // It began when a majority was last heard, and not only now that it shows.
    const silences = voters.map(({ silentMs }) => silentMs).sort((a, b) => a - b);
    this.#add(nowMs - (silences[needed - 1] ?? 0), Infinity);
  }

  /** How much of the time since `sinceMs` is nobody's silence. */
  excusedMs(sinceMs: number): number {
    const nowMs = this.#host.nowMs();
    let excusedMs = 0;
    for (const { fromMs, untilMs } of this.#outages)
      excusedMs += Math.max(0, Math.min(untilMs, nowMs) - Math.max(fromMs, sinceMs));
    return excusedMs;
  }

  #add(sinceMs: number, untilMs: number): void {
    const overlapped = this.#outages.find((each) => each.untilMs >= sinceMs);
    const earlier = this.#outages.filter((each) => each.untilMs < sinceMs);
    const fromMs = Math.min(sinceMs, overlapped?.fromMs ?? sinceMs);
    this.#outages = [...earlier, { fromMs, untilMs }].slice(-outagesMax);
  }
}
