/**
 * A placeholder for the key-value service while the member starts, waits to join, or waits for the
 * other initial members. It reports itself alive, empty and leaderless, and rejects every other
 * call as a leaderless member would.
 */
import { QuorateError } from '../base/errors.ts';
import type { Kv, KvAuth, KvFigures, KvLocal } from '../kv/api.ts';

const figures: KvFigures = {
  currentRevision: 0,
  compactRevision: 0,
  keys: 0,
  puts: 0,
  deletions: 0,
  dbSizeBytes: 0,
  dbSizeInUseBytes: 0,
  dbSizeQuotaBytes: 0,
  leases: 0,
  leasesGranted: 0,
  leasesRevoked: 0,
  leasesExpired: 0,
  watchStreams: 0,
  watches: 0,
  slowWatches: 0,
  eventsSent: 0,
  pendingEvents: 0,
  proposalsPending: 0,
  proposalsApplied: 0,
  proposalsCommitted: 0,
  proposalsFailed: 0,
  leaderChanges: 0,
  hasLeader: false,
  isLeader: false,
  isLearner: false,
};

const local: KvLocal & Pick<KvAuth, 'identify'> = {
  clusterId: 0n,
  memberId: 0n,
  leaderId: 0n,
  isVoter: false,
  isAnnounced: () => false,
  isLeader: false,
  isLearner: false,
  figures,
  peers: () => [],
  header: () => ({ clusterId: 0n, memberId: 0n, raftTerm: 0, revision: 0 }),
  onLeadership: () => () => {},
  health: async ({ serializable = false } = {}) => (serializable ? 'healthy' : 'no-leader'),
  setClientUrls: async () => {},
  close: async () => {},
  identify: refuse,
};

/** The placeholder service. */
export const absentKv = new Proxy(local, {
  get: (known, name) => Reflect.get(known, name) ?? refuse,
}) as Kv;

function refuse(): never {
  throw new QuorateError('no-leader', 'this member is not part of a running cluster yet');
}
