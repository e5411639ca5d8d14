/**
 * Builds the live updates of a member's console. Members' status reports are fetched on demand and
 * shared by all viewers.
 */
import type { CallOptions, Kv } from '../kv/api.ts';
import type { Member } from '../member/member.ts';
import type { Clock } from '../ports/clock.ts';
import { type MemberReport, type Update, updateEveryMs } from './protocol.ts';
import { memberStates } from './report.ts';
import { RolesPoller } from './roles-poller.ts';

/** The data sources of updates. */
interface Host {
  readonly member: Member;
  readonly kv?: Kv | undefined;
  readonly clock: Clock;
  /** Fetches the reports of all members that respond. */
  reports(): Promise<readonly MemberReport[]>;
}

export function memberUpdates(host: Host): (options: CallOptions) => Promise<Update> {
  const { member, kv, clock } = host;
  let latest:
    | { readonly atMs: number; readonly reports: Promise<readonly MemberReport[]> }
    | undefined;
  const roles = new RolesPoller(clock, () => member.clusterStatus(), member.manager !== undefined);
  return async (options) => {
    const members = await memberStates({ member, kv }, options);
    const status = await kv?.status(options);
    const nowMs = clock.monotonicMs();
    if (latest === undefined || nowMs - latest.atMs >= updateEveryMs / 2) {
      latest = { atMs: nowMs, reports: host.reports() };
    }
    const [reports, managed] = await Promise.all([latest.reports, roles.current()]);
    const mayReadLogs = kv?.mayAdminister(options.caller) ?? true;
    return {
      atMs: Math.floor(clock.wallMs()),
      self: member.id,
      members,
      reports: mayReadLogs ? reports : reports.map(withoutLog),
      alarms: (status?.alarms ?? []).map(({ memberId, alarm }) => {
        return { member: String(memberId), alarm };
      }),
      ...managed,
    };
  };
}

/** Removes log messages, which may reveal other users' activity. */
function withoutLog(report: MemberReport): MemberReport {
  const events = report.events.filter(({ kind }) => kind === 'leader' || kind === 'members');
  return { ...report, events };
}
