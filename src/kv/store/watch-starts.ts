/**
 * Finds where a watch "from now" starts on a leader that has not yet applied a write which a follower
 * may have completed. A linearizable read would not do: it can also skip writes made after the watch.
 */
import { QuorateError } from '../../base/errors.ts';
import type { Replica } from '../../engine/group/replica.ts';
import type { Logger } from '../../ports/logger.ts';
import type { KvMachine } from '../machine.ts';

export interface WatchStartsInit {
  readonly machine: KvMachine;
  readonly logger: Logger;
  /** Rejects after a timeout, or when the leader changes or the member closes. */
  applied(index: number): Promise<void>;
}

export class WatchStarts {
  readonly #init: WatchStartsInit;
  /** Shared by the watches that start at the same entry. */
  #latest = { term: 0, index: 0, revision: Promise.resolve(0) };

  constructor(init: WatchStartsInit) {
    this.#init = init;
  }

  /** The revision at the last announced entry, or undefined if the current revision will do. */
  of(replica: Replica): Promise<number> | undefined {
    const { role, term, announcedIndex: index } = replica.raft.core;
    if (role !== 'leader' || index <= replica.appliedIndex) return undefined;
    if (term !== this.#latest.term || index !== this.#latest.index)
      this.#latest = { term, index, revision: this.#revisionAt(replica, index) };
    return this.#latest.revision;
  }

  async #revisionAt({ raft: { core } }: Replica, index: number): Promise<number> {
    const { machine, logger, applied } = this.#init;
    const { term } = core;
    let { revision } = machine.model;
    const unsubscribe = machine.onApplied((command) => {
      // A later leader can put newer writes at these indexes.
      if (command.index <= index && core.term === term) revision = command.revision;
    });
    try {
      await applied(index);
    } catch (err) {
      logger[err instanceof QuorateError ? 'debug' : 'error'](
        { err },
        'an announced entry was not applied; starting the watch before it',
      );
    } finally {
      unsubscribe();
    }
    return revision;
  }
}
