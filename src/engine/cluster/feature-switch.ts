/**
 * Activates the features defined in base/features.ts.
 *
 * Members advertise their features in the handshake. Once the system group's leader has completed a
 * handshake with every member, it proposes the common features along with the member list. The
 * entry takes effect only if no member outside that list exists when it is applied. Peers that lack
 * an active feature are then rejected. Every other group activates features with its own entry,
 * which its leader appends before new commands.
 *
 * A self-managing cluster with earlier data holds each newer level back, until its coordinator ends
 * that level's rollback window.
 *
 * Data below the minimum level is lifted at once, without a window and without waiting for absent
 * members: those can return only with a release that has the new level. It skips the minimum level
 * itself, because events that are stored under that one keep its rules.
 *
 * A release that does not know this entry type stops before it, and resumes after an upgrade.
 */
import { ByteReader, ByteWriter } from '../../base/binary.ts';
import { ByteSlab } from '../../base/byte-slab.ts';
import { QuorateError } from '../../base/errors.ts';
import {
  type Feature,
  type Features,
  featuresOf,
  hasRelease,
  isAtMost,
  knownFeatures,
  latestRelease,
  minimumLevel,
  oldestPeerRelease,
  type Release,
} from '../../base/features.ts';
import { lowLevelError } from '../../base/minimum-level.ts';
import { type MemberId, NO_MEMBER } from '../../raft/entry.ts';
import type { Context } from '../context.ts';
import { noGuards, wrap } from '../group/envelope.ts';
import { readFeatures, writeFeatures } from '../group/feature-names.ts';
import type { Replica } from '../group/replica.ts';
import { SYSTEM_GROUP } from '../ids.ts';
import type { Cluster } from './cluster.ts';

export interface ClusterOrigin {
  /** This member founded the cluster, and restored nothing into it. */
  readonly beganEmpty: boolean;
  /** The groups have reached the minimum level, which a cluster that restored them cannot see yet. */
  readonly hasMinimumLevel: boolean;
}

export class FeatureSwitch {
  readonly #context: Context;
  readonly #cluster: Cluster;
  readonly #origin: ClusterOrigin;
  /** Whether this member has led the cluster before it had any level, and has met no older member. */
  #isNew = false;
  #hasSeenLeader = false;
  readonly #slab = new ByteSlab();
  /**
   * For each group, the features last proposed and the term, so that the proposal is not repeated.
   */
  readonly #offered = new WeakMap<Replica, string>();

  constructor(context: Context, cluster: Cluster, origin: ClusterOrigin) {
    this.#origin = origin;
    this.#context = context;
    this.#cluster = cluster;
  }

  tick(): void {
    const { system, isManaged } = this.#context;
    const { features } = system.state;
    if (features.size === knownFeatures.length) return;
    this.#hasSeenLeader ||= system.leader !== NO_MEMBER;
    if (!isManaged) return this.activate(latestRelease);
    if (this.#isNew && this.#isMixed) this.#isNew = false;
    // While the log is replayed, an existing cluster has no features either.
    if (system.role !== 'leader' || system.appliedTerm < system.raft.core.term) return;
    this.#isNew ||= this.#origin.beganEmpty && features.size === 0;
    if (this.#isNew) return this.activate(latestRelease);
    if (hasRelease(features, minimumLevel)) return;
    // Lifting the level would end the rollback window that the older members keep open.
    if (this.#isMixed) this.#context.stop(lowLevelError());
    else this.activate(this.#origin.hasMinimumLevel ? minimumLevel : oldestPeerRelease);
  }

  /**
   * A member that starts among members before the oldest peer release fails. Otherwise it would take them
   * for dead, and could evict one. A cluster that has left their release behind only rejects them.
   */
  metOlderMember(error: QuorateError): void {
    const { features } = this.#context.system.state;
    if (!this.#hasSeenLeader && !hasRelease(features, oldestPeerRelease)) this.#context.stop(error);
  }

  get #isMixed(): boolean {
    return this.#context.peers.anyLacks(this.#cluster.participants, latestRelease);
  }

  /** On the leader, proposes the inactive features up to `newest` that all members support. */
  activate(newest: Release): void {
    const { system, peers } = this.#context;
    const { features } = system.state;
    if (system.role !== 'leader' || features.size === knownFeatures.length) return;
    const members = this.#cluster.participants;
    const isLifted = (release: Release): boolean =>
      !hasRelease(features, minimumLevel) && isAtMost(release, oldestPeerRelease);
    const common = featuresOf(
      (release) =>
        isAtMost(release, newest) && (isLifted(release) || peers.allKnow(members, release)),
    );
    this.#offer(system, new Set<Feature>([...features, ...common]), members);
  }

  /** Called before appending commands, so that the cluster's active features precede them. */
  precede(replica: Replica): void {
    const { features } = this.#context.system.state;
    if (replica.id !== SYSTEM_GROUP) this.#offer(replica, features, []);
    // A new cluster's first group must not start under the first release's rules.
    else if (features.size === 0) this.tick();
  }

  /** Applies a features entry. @throws QuorateError `version-mismatch` */
  applied(replica: Replica, body: Uint8Array): void {
    const reader = new ByteReader(body);
    const features = readFeatures(reader);
    const met = new Set(reader.list(1, () => reader.number()));
    const isSystem = replica.id === SYSTEM_GROUP;
    if (isSystem && !this.#cluster.system.state.members.every(({ id }) => met.has(id))) return;
    replica.state.features = new Set([...replica.state.features, ...features]);
    if (isSystem) this.#cluster.changed();
  }

  #offer(replica: Replica, features: Features, members: readonly MemberId[]): void {
    if (features.size <= replica.state.features.size || replica.role !== 'leader') return;
    const offer = [replica.raft.core.term, features.size, ...members].join();
    if (this.#offered.get(replica) === offer) return;
    const body = writeFeatures(new ByteWriter(64), features).number(members.length);
    for (const member of members) body.number(member);
    const head = { kind: 'features', origin: this.#context.self, sequence: 0, timeMs: 0 } as const;
    const data = wrap({ ...head, guards: noGuards, body: body.finish() }, this.#slab);
    const placed = replica.appendFor([{ type: 'normal', data }], 0);
    // A failed transfer of the leadership rejects proposals without ending the term.
    if (!(placed instanceof QuorateError)) this.#offered.set(replica, offer);
  }
}
