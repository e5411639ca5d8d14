/**
 * Tracks which applied changes are not restorable yet, and since when. It samples the log, so it
 * adds nothing to the path of a call. Entries that an idle cluster logs by itself, such as clock
 * ticks, do not count as changes, and are uploaded with the next real change.
 */
import { unwrap } from '../../engine/group/envelope.ts';
import type { GroupId } from '../../engine/ids.ts';
import type { Entry } from '../../raft/entry.ts';
import type { Member } from '../member.ts';
import { groupsVersion, type LocalGroup, localGroup } from './local-log.ts';

/** Changes up to `index`, the first of which was applied at `sinceMs`. */
interface Sample {
  index: number;
  readonly sinceMs: number;
}

interface GroupBacklog {
  seenIndex: number;
  /** The applied index when a change was last seen. */
  changedIndex: number;
  samples: Sample[];
}

const samplesMax = 64;
/**
 * Housekeeping entries are uploaded once this many are pending, before any member compacts them.
 */
const idleEntriesMax = 4096;

export class Backlog {
  readonly #member: Member;
  readonly #groups = new Map<GroupId, GroupBacklog>();
  #groupsVersion = -1;
  /** The time since which the archive's list of groups may be out of date. */
  #groupsSinceMs: number | undefined;
  #sampledMs: number;

  constructor(member: Member) {
    this.#member = member;
    this.#sampledMs = member.nowMs();
    this.#groupsSinceMs = this.#sampledMs;
  }

  get lagMs(): number {
    let oldestMs = this.#groupsSinceMs ?? Infinity;
    for (const { samples } of this.#groups.values())
      oldestMs = Math.min(oldestMs, samples[0]?.sinceMs ?? Infinity);
    return oldestMs === Infinity ? 0 : Math.max(1, Math.round(this.#member.nowMs() - oldestMs));
  }

  /** Records what was applied since the previous call. */
  sample(): void {
    const member = this.#member;
    const { system } = member.engine;
    const version = groupsVersion(member);
    if (version !== this.#groupsVersion) {
      this.#groupsVersion = version;
      this.#groupsSinceMs ??= this.#sampledMs;
      for (const id of this.#groups.keys()) if (system.isRemovedGroup(id)) this.#groups.delete(id);
    }
    for (const record of system.state.groups) {
      const group = localGroup(member, record);
      if (group === undefined) this.#groupsSinceMs ??= this.#sampledMs;
      else this.#sampleGroup(group);
    }
    this.#sampledMs = member.nowMs();
  }

  #sampleGroup(group: LocalGroup): void {
    const { id, appliedIndex: index } = group.replica;
    const backlog = this.#groups.getOrInsertComputed(id, () => ({
      seenIndex: 0,
      changedIndex: 0,
      samples: [],
    }));
    const sinceMs = this.#firstChangeMs(group, backlog.seenIndex);
    backlog.seenIndex = index;
    if (sinceMs === undefined) return;
    backlog.changedIndex = index;
    const { samples } = backlog;
    if (samples.length < samplesMax) samples.push({ index, sinceMs });
    else samples.at(-1)!.index = index;
  }

  /** When the first change after `seenIndex` was applied, or undefined if there is none. */
  #firstChangeMs(group: LocalGroup, seenIndex: number): number | undefined {
    for (let index = seenIndex + 1; index <= group.replica.appliedIndex; index++) {
      const entry = group.log.cached(index);
      if (entry === undefined) return this.#sampledMs;
      if (isIdle(group, entry)) continue;
      const timeMs = entry.data.length === 0 ? 0 : unwrap(entry.data).timeMs;
      // The entry's time is from another member's clock, so it is only trusted back to the last
      // sample.
      const ageMs = Math.max(0, this.#member.wallMs() - timeMs);
      return Math.max(this.#sampledMs, this.#member.nowMs() - ageMs);
    }
    return undefined;
  }

  /** Whether a group whose archived log ends at `index` needs an upload. */
  isDue(id: GroupId, index: number): boolean {
    const backlog = this.#groups.get(id);
    if (backlog === undefined) return true;
    return backlog.changedIndex > index || backlog.seenIndex - index >= idleEntriesMax;
  }

  /** Records that a group is restorable up to `index`. */
  restorable(id: GroupId, index: number): void {
    const backlog = this.#groups.get(id);
    if (backlog === undefined) return;
    backlog.samples = backlog.samples.filter((sample) => sample.index > index);
    backlog.seenIndex = Math.max(backlog.seenIndex, index);
  }

  /** Records that the archive lacks objects, so that it lags until all groups are restorable again. */
  lost(): void {
    this.#groupsSinceMs ??= this.#member.nowMs();
  }

  /** Records that the archive's list of groups matches this version of the cluster's list. */
  groupsRestorable(version: number): void {
    if (version === this.#groupsVersion) this.#groupsSinceMs = undefined;
  }
}

/**
 * Whether an entry is housekeeping that need not be uploaded promptly. A new leader's empty entry
 * is not housekeeping, because its term is a fencing token.
 */
function isIdle({ replica: { machine } }: LocalGroup, { type, data }: Entry): boolean {
  if (type === 'configuration') return true;
  if (data.length === 0) return false;
  const { kind, body } = unwrap(data);
  // Agreed hashes protect the commands before them in a restore.
  if (kind === 'hash-check') return body.length === 0;
  return kind === 'command' && machine.onlyKeepsTime?.(body) === true;
}
