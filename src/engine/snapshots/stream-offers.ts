/**
 * Offers a group's streamed snapshots to Raft. Without them, members whose disks are over half full could
 * never be replaced.
 */
import { emptyBytes } from '../../raft/entry.ts';
import type { Replica } from '../group/replica.ts';
import type { GroupLog } from '../log/group-log.ts';
import { type CapturedState, SnapshotStream } from './snapshot-stream.ts';

export class StreamOffers {
  readonly #replica: Replica;
  readonly #log: GroupLog;
  #offer: { readonly stream: SnapshotStream; ticks: number } | undefined;
  #streams: SnapshotStream[] = [];

  constructor(replica: Replica, log: GroupLog) {
    this.#replica = replica;
    this.#log = log;
  }

  /** The index of the snapshot that no transfer has taken yet. */
  get offeredIndex(): number | undefined {
    return this.#offer?.stream.metadata.index;
  }

  add(state: CapturedState): void {
    const stream = new SnapshotStream(state);
    this.#streams = [...this.#streams.filter(({ isClosed }) => !isClosed), stream];
    this.#offer = { stream, ticks: 0 };
    const { term, index, configuration } = state.metadata;
    this.#log.offered = { term, index, configuration, data: emptyBytes };
    this.#log.snapshotWanted = false;
  }

  /** Raft takes an offer when a follower answers a heartbeat. */
  tick(): void {
    // That answer gives an idle group no turn.
    if (this.#log.snapshotWanted) this.#replica.resume();
    // An offer pins the store's pages, so it ends if no follower needs it any more.
    if (this.#offer && ++this.#offer.ticks > this.#replica.raft.core.settings.electionTicks)
      this.take(this.offeredIndex!)!.close();
  }

  /** The caller closes it. A second follower gets none, and asks again when its transfer has failed. */
  take(index: number): SnapshotStream | undefined {
    if (this.offeredIndex !== index) return undefined;
    const { stream } = this.#offer!;
    this.#offer = undefined;
    this.#log.offered = undefined;
    return stream;
  }

  close(): void {
    this.#log.offered = undefined;
    for (const stream of this.#streams) stream.close();
  }
}
