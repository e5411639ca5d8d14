/**
 * Tells a store's leader that this follower has a long log to apply. The leader sees only that it
 * has stored every entry, and could otherwise make each commit wait for it, while deferring a
 * follower that is idle; see deferred-appends.ts.
 */
import { hasRelease } from '../base/features.ts';
import { NO_MEMBER } from '../raft/entry.ts';
import { callKinds, encodeGroupCall } from './call-kinds.ts';
import type { Context } from './context.ts';
import { farBehindEntries } from './deferred-appends.ts';
import type { Replica } from './group/replica.ts';

export class ReplayReports {
  readonly #context: Context;
  readonly #inFlight = new WeakSet<Replica>();

  constructor(context: Context) {
    this.#context = context;
  }

  /** A report expires, so it is repeated on every tick. */
  tick(replica: Replica): void {
    const context = this.#context;
    const { id: group, leader } = replica;
    if (replica.raft.core.log.committed - replica.appliedIndex <= farBehindEntries) return;
    if (replica.role !== 'follower' || leader === NO_MEMBER || this.#inFlight.has(replica)) return;
    if (replica.machine.kept === undefined) return;
    // Released members do not know this call, and none of them has the feature.
    if (!hasRelease(context.system.state.features, 'release-0.4')) return;
    this.#inFlight.add(replica);
    context.call(leader, callKinds.replaying, encodeGroupCall(group), (result) => {
      this.#inFlight.delete(replica);
      if (!result.ok)
        context.logLine('debug', { group, err: result.error }, 'reporting a long replay failed');
    });
  }
}
