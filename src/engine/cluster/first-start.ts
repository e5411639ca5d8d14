/**
 * Decides whether a process with an empty directory bootstraps, joins or waits.
 *
 * It bootstraps only together with all configured peers, and only while all report that they are
 * empty. So a second cluster is never created next to an existing one, however many disks are lost.
 * The first peer by name chooses the initial state and the others adopt it, so it is unique. That
 * state records each member's incarnation, which is new for each directory, so a member that later
 * loses its disk is never mistaken for the original.
 */

import type { BootstrapStatus } from './bootstrap-status.ts';
import {
  bootstrapState,
  clusterIdOfIncarnations,
  type Founder,
  hasOtherToken,
} from './initial-state.ts';
import type { SystemState } from './system-machine.ts';

/** A peer's status, or the reason why it has not responded. */
export interface PeerStatus {
  readonly founder: Founder;
  readonly status: BootstrapStatus | string;
}

/** The status that this process reports to its peers, plus its address. */
export type Own = BootstrapStatus & { readonly address: string };

export type Verdict =
  /** Start as one of the initial members. */
  | { readonly type: 'found'; readonly state: SystemState }
  /** A cluster exists, and this process must join it. */
  | { readonly type: 'join' }
  /** A cluster exists, and has this name registered with a different directory. */
  | { readonly type: 'lost-disk' }
  /** A cluster exists, but was created with a different token. */
  | { readonly type: 'other-token' }
  | { readonly type: 'wait'; readonly for: readonly string[] };

export function judge(own: Own, statuses: readonly PeerStatus[]): Verdict {
  const clusters = statuses.flatMap(({ status }) => {
    return typeof status === 'string' || status.cluster === undefined ? [] : [status.cluster];
  });
  if (clusters.length === 0) return judgeEmpty(own, statuses);
  const isOther = ({ beginning }: (typeof clusters)[number]): boolean =>
    hasOtherToken(own.token ?? '', beginning);
  if (clusters.some(isOther)) return { type: 'other-token' };
  const records = clusters.map(({ members }) => members.find(({ name }) => name === own.name));
  if (records.includes(undefined)) return { type: 'join' };
  const isKnown = records.some((record) => record?.incarnation === own.incarnation);
  const isKnownAsOther = records.some((record) => record?.incarnation !== undefined);
  if (isKnownAsOther && !isKnown) return { type: 'lost-disk' };
  // Wait for all peers if none has recorded our incarnation, as after a bootstrap by an older
  // release. An offline peer may know that this member once ran with a directory that is now lost.
  const awaited = isKnown ? [] : statuses.filter(({ status }) => typeof status === 'string');
  if (awaited.length > 0) return { type: 'wait', for: awaited.map(described) };
  const beginning = clusters.map((cluster) => beginningFor(own, cluster)).find(Boolean);
  return beginning === undefined ? { type: 'join' } : { type: 'found', state: beginning };
}

/**
 * The cluster's initial state, if this process is one of its initial members. A process that later
 * replaced an initial member of the same name is not: it has its own id.
 */
function beginningFor(
  { name, incarnation }: Own,
  { members, beginning }: NonNullable<BootstrapStatus['cluster']>,
): SystemState | undefined {
  const founder = beginning?.members.find((each) => each.name === name);
  const isSame = founder !== undefined && (founder.incarnation ?? incarnation) === incarnation;
  return isSame && members.some(({ id }) => id === founder.id) ? beginning : undefined;
}

function judgeEmpty(own: Own, statuses: readonly PeerStatus[]): Verdict {
  const awaited = statuses.flatMap((each) => {
    const status = whyNot(own, each);
    return status === undefined ? [] : [described({ ...each, status })];
  });
  if (awaited.length > 0) return { type: 'wait', for: awaited };
  const { name, address, incarnation, founders = [], token = '' } = own;
  const [first] = [...founders].sort();
  if (first !== name) return { type: 'wait', for: [`${first} to bootstrap the cluster`] };
  const others = statuses.map(({ founder, status }) => {
    return { ...founder, incarnation: (status as BootstrapStatus).incarnation };
  });
  const all = [{ name, address, incarnation }, ...others];
  return { type: 'found', state: bootstrapState(all, clusterIdOfIncarnations(token, all)) };
}

function described({ founder, status }: PeerStatus): string {
  return `${founder.name} at ${founder.address} (${status as string})`;
}

/** Why this process cannot bootstrap with a peer yet, or undefined if it can. */
function whyNot(own: BootstrapStatus, { founder, status }: PeerStatus): string | undefined {
  if (typeof status === 'string') return status;
  if (status.name !== founder.name) return `that address belongs to ${status.name}`;
  const [ours, theirs] = [own, status].map(({ founders = [] }) => [...founders].sort().join(', '));
  if (ours !== theirs) return `it is configured with different peers: ${theirs || 'none'}`;
  return own.token === status.token ? undefined : 'it has a different clusterToken';
}
