/** The coordinator's knowledge of the members, which it polls for reports. */
import { QuorateError } from '../../base/errors.ts';
import { stringifyJson } from '../../base/json.ts';
import type { GroupId } from '../../engine/ids.ts';
import type { MemberId } from '../../raft/entry.ts';
import type { MemberControl } from '../member/member-control.ts';
import type { News, Report } from '../messages.ts';
import { calmMs } from '../pacer.ts';
import type { MemberView } from './plan.ts';

/** A member with its latest report. */
export interface Watched extends MemberView {
  readonly name: string;
  readonly address: string;
  readonly report: Report | undefined;
  /** When the request for that report was sent. */
  readonly requestedMs: number;
  /** Without the time in which this member was paused or had no quorum. */
  readonly silentMs: number;
  /** How long this coordinator has known it. */
  readonly knownMs: number;
  /** It responds, but was opened without `cluster`. */
  readonly isUnmanaged: boolean;
}

interface Entry {
  readonly sinceMs: number;
  report: Report | undefined;
  requestedMs: number;
  /** When it last responded, or when watching began. */
  respondedMs: number;
  /** The news that it was last sent, as JSON; undefined if it must be polled again in any case. */
  news: string | undefined;
  isPolling: boolean;
  isUnmanaged: boolean;
}

export interface WatchInit {
  readonly member: MemberControl;
  readonly failAfterMs: number;
  isJoining(name: string): boolean;
  news(): News;
  proveOwnDisk(): Promise<void>;
  ownReport(confirm: number | undefined): Report;
  /** Called with the groups in which a report confirms an assignment of voters. */
  confirmed(revision: number, groups: readonly GroupId[]): void;
}

/** A report lasts until the fourth calm step after its request. */
const freshMs = 3.5 * calmMs;
/** A member that is not asked may say nothing for three steps, which must be a small part of `failAfterMs`. */
const calmFailAfterMsMin = 12 * calmMs;

export class MemberWatch {
  readonly #init: WatchInit;
  readonly #entries = new Map<MemberId, Entry>();

  constructor(init: WatchInit) {
    this.#init = init;
  }

  /**
   * Requests a report from each connected member that has no such request in flight.
   * @param isCalm whether a recent report will do, from a member that is still heard
   */
  poll(confirm: number | undefined, isCalm = false): void {
    const { member, failAfterMs } = this.#init;
    const maySkip = isCalm && failAfterMs >= calmFailAfterMsMin;
    const { members } = member.system;
    const news = stringifyJson(this.#init.news());
    for (const id of this.#entries.keys()) {
      if (!members.some((each) => each.id === id)) this.#entries.delete(id);
    }
    for (const { id } of members) {
      const entry = this.#entry(id);
      if (id === member.id) this.#note(entry, member.nowMs(), this.#init.ownReport(confirm));
      else if (!entry.isPolling && member.isUp(id)) {
        const silentMs = member.silentMs(id);
        const isFresh = entry.news === news && member.nowMs() - entry.requestedMs < freshMs;
        const isHeard = silentMs < 2 * calmMs;
        entry.news = news;
        if (maySkip && isFresh && isHeard)
          entry.respondedMs = Math.max(entry.respondedMs, member.nowMs() - silentMs);
        else void this.#poll(id, entry, confirm);
      }
    }
  }

  /** Makes the next poll ask every member. */
  expireReports(): void {
    for (const entry of this.#entries.values()) entry.news = undefined;
  }

  /** Rejects unless the member responds and writes now. Its latest report may predate a failure. */
  async reach(id: MemberId): Promise<void> {
    const { member, failAfterMs } = this.#init;
    const request = { type: 'report', provesDisk: true, ...this.#init.news() } as const;
    await (id === member.id ? this.#init.proveOwnDisk() : member.call(id, request, failAfterMs));
  }

  /** Treats a member as long dead, unless it responds again. */
  giveUpOn(id: MemberId): void {
    this.#entry(id).respondedMs = Number.NEGATIVE_INFINITY;
  }

  /** Permanent learners are left out: an operator manages them. */
  members(voters: readonly MemberId[]): Watched[] {
    const { member, failAfterMs, isJoining } = this.#init;
    const managed = member.system.members.filter(({ awaitsPromotion }) => awaitsPromotion !== true);
    return managed.map(({ id, name, address }) => {
      const { sinceMs, report, requestedMs, respondedMs, isUnmanaged } = this.#entry(id);
      const isVoter = voters.includes(id);
      const sinceResponseMs = member.nowMs() - respondedMs - member.contact.excusedMs(respondedMs);
      const silentMs = id === member.id ? 0 : sinceResponseMs;
      const isOffline = this.#isOffline(id);
      // A member that is joining may never have connected. One that died before this coordinator's time is not joining.
      const isDisconnected = isOffline && (isVoter || report !== undefined || !isJoining(name));
      const isSilent = isDisconnected || silentMs >= failAfterMs;
      const state = isSilent ? 'silent' : stateOf(report, isVoter);
      const place = { zone: report?.zone ?? '', host: report?.host ?? '' };
      return {
        id,
        name,
        address,
        ...place,
        state,
        isVoter,
        isNew: report?.isNew,
        isGone: silentMs === Number.POSITIVE_INFINITY,
        report,
        requestedMs,
        silentMs,
        knownMs: member.nowMs() - sinceMs,
        isUnmanaged: isUnmanaged && !isSilent,
      };
    });
  }

  #isOffline(id: MemberId): boolean {
    const { member, failAfterMs } = this.#init;
    if (member.isUp(id)) return false;
    const silentMs = member.silentMs(id);
    const excusedMs = member.contact.excusedMs(member.nowMs() - silentMs);
    // Backoffs double, so reconnecting after an outage can take as long again.
    return silentMs - excusedMs >= Math.min(failAfterMs, failAfterMs / 3 + excusedMs);
  }

  #entry(id: MemberId): Entry {
    let entry = this.#entries.get(id);
    if (entry === undefined) {
      const respondedMs = this.#init.member.nowMs();
      entry = {
        sinceMs: respondedMs,
        report: undefined,
        requestedMs: -1,
        respondedMs,
        news: undefined,
        isPolling: false,
        isUnmanaged: false,
      };
      this.#entries.set(id, entry);
    }
    return entry;
  }

  async #poll(id: MemberId, entry: Entry, confirm: number | undefined): Promise<void> {
    const { member, failAfterMs } = this.#init;
    const requestedMs = member.nowMs();
    entry.isPolling = true;
    try {
      const request = { type: 'report', confirm, ...this.#init.news() } as const;
      this.#note(entry, requestedMs, await member.call<Report>(id, request, failAfterMs));
    } catch (err) {
      entry.news = undefined;
      if (err instanceof QuorateError && err.code === 'unknown-command') {
        entry.isUnmanaged = true;
        entry.report = undefined;
        entry.respondedMs = member.nowMs();
      } else member.logger.debug({ member: id, err }, 'a member did not report its state');
    } finally {
      entry.isPolling = false;
    }
  }

  #note(entry: Entry, requestedMs: number, report: Report): void {
    entry.report = report;
    entry.requestedMs = requestedMs;
    entry.respondedMs = this.#init.member.nowMs();
    entry.isUnmanaged = false;
    this.#init.confirmed(report.revision, report.confirmed);
  }
}

/**
 * A member's state. A voter counts as ready even while it catches up after a restart, so it keeps
 * its vote.
 */
function stateOf(report: Report | undefined, isVoter: boolean): MemberView['state'] {
  if (report !== undefined && report.leaving !== 'no') return 'leaving';
  if (report?.isFaulty === true) return 'faulty';
  if (!isVoter && report?.isCaughtUp !== true) return 'starting';
  return report?.isRetiring === true ? 'retiring' : 'ready';
}
