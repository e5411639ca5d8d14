/**
 * A replica's version information: the active version, the versions that members support, and the
 * result of the last activation. Only the first two are replicated state.
 */
import { noteVersion } from './known-versions.ts';

export class VersionRecord {
  /** The version that all replicas run; 0 before the first command. */
  active = 0;
  /** The version that each member last announced support for. */
  announced = new Map<number, number>();
  /** The index of the last version upgrade, or 0 once that entry has been compacted. */
  raisedAt = 0;
  /** The error from the last failed attempt to activate the next version. */
  failure: Error | undefined;
  readonly #listeners = new Set<() => void>();

  /** Calls `listener` on any change. Returns a function that unsubscribes. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  changed(): void {
    for (const listener of this.#listeners) listener();
  }

  /** Resets for a new state. The caller notifies listeners once that state is complete. */
  reset(active: number, announced: ReadonlyMap<number, number>): void {
    this.active = active;
    this.announced = new Map(announced);
    this.raisedAt = 0;
    this.failure = undefined;
  }

  announce(member: number, version: number): void {
    noteVersion(this.announced, member, version);
    this.changed();
  }

  /** @param index the activation's log index, if it replaces an earlier version */
  raise(active: number, index = 0): void {
    this.active = active;
    this.raisedAt = index;
    this.failure = undefined;
    this.changed();
  }

  /** The log has been compacted up to and including this index. */
  compacted(index: number): void {
    if (this.raisedAt === 0 || index < this.raisedAt) return;
    this.raisedAt = 0;
    this.changed();
  }
}
