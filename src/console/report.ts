/** Builds a member's status report and its view of the membership. */
import { version } from '../base/version.ts';
import type { CallOptions, Kv } from '../kv/api.ts';
import type { Member } from '../member/member.ts';
import type {
  Counts,
  GroupState,
  LinkState,
  MemberReport,
  MemberState,
  StoreState,
} from './protocol.ts';
import type { Timeline } from './timeline.ts';

/** The data sources of a report. */
export interface ReportSource {
  readonly member: Member;
  readonly kv?: Kv | undefined;
  readonly timeline: Timeline;
  /** The start time on the member's monotonic clock. */
  readonly startedMs: number;
}

/** @throws QuorateError `closing` */
export function reportOf({ member, kv, timeline, startedMs }: ReportSource): MemberReport {
  return {
    number: member.id,
    version,
    upMs: Math.round(member.nowMs() - startedMs),
    groups: groupStates(member),
    links: member.engine.peers.status().map(({ peer, connected }): LinkState => {
      return { to: peer, connected };
    }),
    counts: countsOf(member),
    ...(kv === undefined ? {} : { store: storeState(kv) }),
    events: timeline.events,
  };
}

function groupStates({ engine }: Member): GroupState[] {
  return engine.system.state.groups.flatMap(({ id, name }) => {
    const replica = engine.replica(id);
    if (replica === undefined) return [];
    const { role, leader, term, commit, applied } = replica.raft.status();
    return [
      {
        name,
        role,
        leader,
        term,
        commitIndex: commit,
        appliedIndex: applied,
        quarantined: replica.diverged !== undefined,
      },
    ];
  });
}

function countsOf({ requests, engine }: Member): Counts {
  const { propose, read } = requests.watch.figures;
  const failed = [...propose.failed.values(), ...read.failed.values()];
  return {
    writes: propose.answered,
    reads: read.answered,
    failed: failed.reduce((sum, count) => sum + count, 0),
    slow: requests.watch.slow,
    syncs: engine.logStatus.batches,
    latency: Array.from(propose.buckets, (count, at) => count + read.buckets[at]!),
  };
}

function storeState({ figures }: Kv): StoreState {
  return {
    revision: figures.currentRevision,
    compactRevision: Math.max(0, figures.compactRevision),
    keys: figures.keys,
    leases: figures.leases,
    watches: figures.watches,
    diskBytes: figures.dbSizeBytes,
    usedBytes: figures.dbSizeInUseBytes,
    quotaBytes: Number.isFinite(figures.dbSizeQuotaBytes) ? figures.dbSizeQuotaBytes : 0,
  };
}

/** Lists the members known to this one. Throws the errors of `Kv.memberList`. */
export async function memberStates(
  { member, kv }: Pick<ReportSource, 'member' | 'kv'>,
  options: CallOptions,
): Promise<readonly MemberState[]> {
  const infos = member.members();
  if (kv === undefined) {
    return infos.map(({ id, name, role, address }) => {
      return { id: '', number: id, name, role, peerUrls: [address], clientUrls: [] };
    });
  }
  const listed = await kv.memberList(options);
  return listed.map(({ id, name, peerUrls, clientUrls, isLearner }) => {
    const info = infos.find((each) => each.name === name && name !== '');
    const role = info === undefined ? 'announced' : isLearner ? 'learner' : info.role;
    return { id: String(id), number: info?.id ?? 0, name, role, peerUrls, clientUrls };
  });
}
