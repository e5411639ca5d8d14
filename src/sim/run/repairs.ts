/**
 * Tracks data loss so that the cluster is always recoverable. Destructive faults (bit rot, wiped
 * disks, misdirected writes) affect one member at a time, until it recovers or is replaced. Power
 * failures lose no synced data and may affect all members at once.
 */

import type { SimCluster } from './cluster.ts';
import type { FaultKind } from './plan.ts';

/** The context passed to each kind of fault. */
export interface FaultContext {
  readonly cluster: SimCluster<unknown>;
  /** Tracks whether membership may change and disks may be permanently corrupted. */
  readonly repairs: Repairs;
  /** Whether faults are still being injected. */
  readonly active: () => boolean;
  /** Schedules an action, which is skipped if the faults have ended by then. */
  readonly later: (delayMs: number, label: string, action: () => void) => void;
  readonly record: (text: string, member?: string) => void;
  /** Whether no fault of another kind has happened in this run. */
  readonly isOnlyKind: (kind: FaultKind) => boolean;
}

/** Tracks which member has lost data, and the progress of its replacement. */
export class Repairs {
  readonly #cluster: SimCluster<unknown>;
  /** The member that has permanently lost data and awaits replacement. */
  damaged: string | undefined;
  /** Whether a membership change was ever requested. */
  changed = false;
  /** Members to remove. Removal is retried until it succeeds. */
  readonly #leaving = new Set<string>();
  /** New members that are not yet voters in every group. */
  readonly #joining = new Set<string>();
  /** For each member, the peers that have persisted the id (incarnation) of its data directory. */
  readonly #knownTo = new Map<string, Set<string>>();

  constructor(cluster: SimCluster<unknown>) {
    this.#cluster = cluster;
    this.#pollMembership();
  }

  /** Whether no membership change is in progress and no member has lost data. */
  get idle(): boolean {
    const done = this.damaged === undefined && this.#leaving.size === 0 && this.#joining.size === 0;
    return done && isMembershipStable(this.#cluster);
  }

  /** Whether all membership changes are done, except those of `dead` members. */
  settledBut(dead: ReadonlySet<string>): boolean {
    const pending = [...this.#leaving, ...this.#joining].filter((name) => !dead.has(name));
    return pending.length === 0;
  }

  /** Requests a member's removal. It is not restarted. */
  remove(name: string): void {
    this.changed = true;
    this.#cluster.gone.add(name);
    this.#cluster.allowStopCodes(name, ['removed-member', 'removed', 'wrong-incarnation']);
    this.#leaving.add(name);
    this.#requestRemoval(name);
  }

  /**
   * Whether all peers would reject this member if it returned with an empty directory. Until they
   * know its directory's id (incarnation), it looks like an initial member that starts late. With
   * another member that has missed everything, it could form a new majority and lose acknowledged
   * writes.
   */
  isKnownToAll(name: string): boolean {
    const known = this.#knownTo.get(name);
    return this.#cluster.present.every((other) => other === name || known?.has(other) === true);
  }

  /** Adds a new member. */
  join(): void {
    this.changed = true;
    const name = this.#cluster.join();
    // Joining may fail legitimately: after a crash, the name may be registered to the member's
    // earlier attempt, and the others may finish upgrading while it joins with the old version.
    this.#cluster.allowStopCodes(name, [
      'name-taken',
      'wrong-incarnation',
      'timeout',
      'machine-too-old',
    ]);
    this.#joining.add(name);
    this.#pollJoins();
  }

  /** Removes a member that has lost its data, and adds a new one. */
  replace(name: string): void {
    this.damaged = name;
    this.remove(name);
    this.join();
  }

  #later(label: string, action: () => void): void {
    this.#cluster.world.after(400, label, action);
  }

  /** A running member to send requests through. */
  #runningMember() {
    const cluster = this.#cluster;
    const name = cluster.present.find((each) => cluster.running(each) !== undefined);
    return name === undefined ? undefined : cluster.running(name);
  }

  #pollMembership(): void {
    this.#cluster.world.after(100, 'look at who is known', () => {
      this.#recordKnownIncarnations();
      this.#removeReappeared();
      this.#pollMembership();
    });
  }

  /**
   * Records which peers have persisted each member's incarnation. It can rely on the applied state:
   * applied entries are committed, and an idle log has written them all to disk.
   */
  #recordKnownIncarnations(): void {
    for (const other of this.#cluster.present) {
      const engine = this.#cluster.running(other)?.engine;
      if (engine?.log.idle !== true) continue;
      for (const { name, incarnation } of engine.system.state.members) {
        if (incarnation === undefined) continue;
        const known = this.#knownTo.get(name) ?? new Set();
        this.#knownTo.set(name, known.add(other));
      }
    }
  }

  /**
   * Removes members that have reappeared. A wiped machine retries joining until its name is free,
   * and then legitimately becomes a new member, but it is switched off and would never vote. An old
   * request may also arrive late, or the member that was queried may have been lagging.
   */
  #removeReappeared(): void {
    for (const { name } of this.#runningMember()?.engine.system.state.members ?? []) {
      if (!this.#cluster.gone.has(name) || this.#leaving.has(name)) continue;
      this.#cluster.story.record(
        'membership',
        name,
        `${name} reappeared in the member list and is removed again`,
      );
      this.#leaving.add(name);
      this.#requestRemoval(name);
    }
  }

  #requestRemoval(name: string): void {
    const current = this.#runningMember();
    const record = current?.engine.system.state.members.find((each) => each.name === name);
    const retry = (): void => this.#later(`remove ${name}`, () => this.#requestRemoval(name));
    if (current === undefined) return retry();
    if (record === undefined) {
      this.#finishRemoval(name);
      return;
    }
    // The promise never settles if that member crashes, so check again regardless.
    current.member.removeMember(record.id, { timeoutMs: 2_000, force: true }).catch(() => {});
    retry();
  }

  /** Finishes a removal. The member stops by itself, or its machine is switched off. */
  #finishRemoval(name: string): void {
    if (!this.#leaving.delete(name)) return;
    this.#cluster.story.record('membership', name, `${name} has been removed`);
    this.#later(`switch ${name} off`, () => this.#cluster.crash(name, 'kept'));
    this.#clearDamagedIfReplaced();
  }

  #pollJoins(): void {
    const cluster = this.#cluster;
    for (const name of [...this.#joining]) {
      const current = cluster.incarnationOf(name);
      // These errors mean that the member crashed while joining, so another takes its place.
      const hasFailed = ['name-taken', 'wrong-incarnation', 'timeout'].includes(
        current?.ended?.code ?? '',
      );
      if (hasFailed) {
        this.#joining.delete(name);
        this.remove(name);
        this.join();
      } else if (cluster.running(name) !== undefined && isMembershipStable(cluster)) {
        this.#joining.delete(name);
        cluster.story.record('membership', name, `${name} votes`);
      }
    }
    this.#clearDamagedIfReplaced();
    if (this.#joining.size > 0) this.#later('look at newcomers', () => this.#pollJoins());
  }

  /** Clears `damaged` only once that member's own replacement has finished. */
  #clearDamagedIfReplaced(): void {
    const { damaged } = this;
    if (damaged === undefined || this.#joining.size > 0) return;
    const isReplaced = this.#cluster.gone.has(damaged) && !this.#leaving.has(damaged);
    if (isReplaced) this.damaged = undefined;
  }
}

/**
 * Whether membership is stable: a majority is running, and they all agree that the voters of every
 * group are exactly the present members.
 */
export function isMembershipStable(cluster: SimCluster<unknown>): boolean {
  const { present } = cluster;
  const ids = present.map((name) => cluster.ids.get(name));
  const runningNames = present.filter((name) => cluster.running(name) !== undefined);
  if (2 * runningNames.length <= present.length) return false;
  return runningNames.every((name) => {
    const engine = cluster.running(name)!.engine;
    const { members, groups } = engine.system.state;
    if (members.length !== present.length) return false;
    return [0, ...groups.map(({ id }) => id)].every((group) => {
      const view = engine.replica(group)?.configuration;
      if (view === undefined || view.votersOutgoing.length > 0) return false;
      return view.voters.length === ids.length && view.voters.every((id) => ids.includes(id));
    });
  });
}
