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
 * A release that does not know this entry type stops before it, and resumes after an upgrade.
 */
import { ByteReader, ByteWriter } from '../../base/binary.ts';
import { ByteSlab } from '../../base/byte-slab.ts';
import { QuorateError } from '../../base/errors.ts';
import {
  type Feature,
  type Features,
  featuresOf,
  isAtMost,
  knownFeatures,
  lastImmediateRelease,
  latestRelease,
  type Release,
} from '../../base/features.ts';
import type { MemberId } from '../../raft/entry.ts';
import type { Context } from '../context.ts';
import { noGuards, wrap } from '../group/envelope.ts';
import { readFeatures, writeFeatures } from '../group/feature-names.ts';
import type { Replica } from '../group/replica.ts';
import { SYSTEM_GROUP } from '../ids.ts';
import type { Cluster } from './cluster.ts';

export class FeatureSwitch {
  readonly #context: Context;
  readonly #cluster: Cluster;
  readonly #beganEmpty: boolean;
  readonly #slab = new ByteSlab();
  /**
   * For each group, the features last proposed and the term, so that the proposal is not repeated.
   */
  readonly #offered = new WeakMap<Replica, string>();

  /** @param beganEmpty whether this member founded the cluster, and restored nothing into it */
  constructor(context: Context, cluster: Cluster, beganEmpty: boolean) {
    this.#beganEmpty = beganEmpty;
    this.#context = context;
    this.#cluster = cluster;
  }

  tick(): void {
    const { system, isManaged } = this.#context;
    if (!isManaged) return this.activate(latestRelease);
    // While the log is replayed, an existing cluster has no features either.
    if (system.role !== 'leader' || system.appliedTerm < system.raft.core.term) return;
    const isNew = this.#beganEmpty && system.state.features.size === 0;
    this.activate(isNew ? latestRelease : lastImmediateRelease);
  }

  /** On the leader, proposes the inactive features up to `newest` that all members support. */
  activate(newest: Release): void {
    const { system, peers } = this.#context;
    const { features } = system.state;
    if (system.role !== 'leader' || features.size === knownFeatures.length) return;
    const members = this.#cluster.participants;
    const common = featuresOf(
      (release) => isAtMost(release, newest) && peers.allKnow(members, release),
    );
    this.#offer(system, new Set<Feature>([...features, ...common]), members);
  }

  /** Called before appending commands, so that the cluster's active features precede them. */
  precede(replica: Replica): void {
    if (replica.id !== SYSTEM_GROUP) this.#offer(replica, this.#context.system.state.features, []);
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
