/**
 * Makes the other voters retain the log that a store's leader retains for a member that is catching
 * up. Otherwise the next leader would start over with a new snapshot, and in a group of three, writes
 * would wait for it.
 */

import { ByteReader, ByteWriter } from '../../base/binary.ts';
import { callKinds } from '../call-kinds.ts';
import type { Context } from '../context.ts';
import type { Replica } from '../group/replica.ts';
import type { GroupId } from '../ids.ts';
import type { CatchingUp } from './catching-up.ts';

const announceEveryTicks = 5;
/** How many election timeouts an announcement lasts, so that it survives a change of leader. */
const lifetimeElections = 10;

export class SharedRetention {
  readonly #context: Context;
  readonly #catchingUp: CatchingUp;
  readonly #snapshotsFrom: (group: GroupId) => number;
  readonly #announced = new WeakMap<Replica, { readonly index: number; readonly tick: number }>();
  #ticks = 0;

  /** @param snapshotsFrom the lowest index of the snapshots being created or sent, or infinity */
  constructor(context: Context, catchingUp: CatchingUp, snapshotsFrom: (group: GroupId) => number) {
    this.#context = context;
    this.#catchingUp = catchingUp;
    this.#snapshotsFrom = snapshotsFrom;
  }

  /** The index after which the leader wants the log retained, or infinity. */
  neededFrom(group: GroupId): number {
    const { replicas, settings } = this.#context;
    const replica = replicas.get(group);
    const announced = replica && this.#announced.get(replica);
    const expiredTick = this.#ticks - lifetimeElections * settings.electionTicks;
    return announced !== undefined && announced.tick > expiredTick ? announced.index : Infinity;
  }

  /** @throws QuorateError `malformed-message` */
  received(payload: Uint8Array): void {
    const reader = new ByteReader(payload);
    const replica = this.#context.replicas.get(reader.number());
    const index = reader.number();
    if (replica !== undefined) this.#announced.set(replica, { index, tick: this.#ticks });
  }

  tick(): void {
    if (++this.#ticks % announceEveryTicks !== 0) return;
    for (const replica of this.#context.replicas.values()) {
      if (replica.role !== 'leader' || replica.machine.kept === undefined) continue;
      this.#takeOver(replica);
      this.#announce(replica);
    }
  }

  /** A new leader does not know which member got the snapshot, so it waits for each of them. */
  #takeOver(replica: Replica): void {
    const index = this.neededFrom(replica.id);
    if (index === Infinity) return;
    this.#announced.delete(replica);
    for (const { member, match } of replica.raft.core.membership.progress.values())
      if (member !== this.#context.self && match < replica.appliedIndex)
        this.#catchingUp.sent(replica.id, member, index);
  }

  #announce(replica: Replica): void {
    const context = this.#context;
    const group = replica.id;
    const index = Math.min(this.#snapshotsFrom(group), this.#catchingUp.lowestIndex(replica));
    if (index === Infinity) return;
    const payload = new ByteWriter(20).number(group).number(index).finish();
    for (const member of replica.configuration.voters) {
      if (member === context.self || !context.peers.isUp(member)) continue;
      context.call(member, callKinds.retainLog, payload, (result) => {
        if (result.ok) return;
        context.logLine(
          'debug',
          { group, member, err: result.error },
          'a retention request failed',
        );
      });
    }
  }
}
