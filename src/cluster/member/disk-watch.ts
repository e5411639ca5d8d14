/**
 * Measures the disk of a store's member for its reports, on which roles/room.ts acts. That takes log
 * entries, so a member whose log is blocked must not coordinate, and as one of two voters it has failed.
 */
import { QuorateError } from '../../base/errors.ts';
import { freeBytesMin } from '../../kv/volume-space.ts';
import type { Disk, Space } from '../../ports/disk.ts';
import type { MemberId } from '../../raft/entry.ts';
import type { Report } from '../messages.ts';
import type { RoleView } from '../roles/role-plan.ts';
import { hasRoom, mayHoldVote } from '../roles/room.ts';
import type { MemberControl } from './member-control.ts';

export interface StoreSpace {
  readonly usedBytes: number;
  /** Counts the free pages inside the store's file as space. */
  readonly isDiskFull: boolean;
}

const measureEveryMs = 500;
/** Compaction may free space within this time, and a disk that fills with this one is measured again. */
const fullAfterMs = 4 * measureEveryMs;

export class DiskWatch {
  readonly #disk: Pick<Disk, 'space'>;
  readonly #member: MemberControl;
  readonly #store: () => StoreSpace | undefined;
  /** When the next measurement is due; never while one is in progress. */
  #measuresAtMs = 0;
  #fullSinceMs: number | undefined;
  /** The other voter whose log was last said to be blocked. */
  #blocked: { readonly id: MemberId; readonly sinceMs: number } | undefined;
  #state: Report['disk'];

  /** @param store undefined until the member has opened it */
  constructor(
    disk: Pick<Disk, 'space'>,
    member: MemberControl,
    store: () => StoreSpace | undefined,
  ) {
    this.#disk = disk;
    this.#member = member;
    this.#store = store;
  }

  get state(): Report['disk'] {
    return this.#state;
  }

  /** As last measured, however briefly. */
  get isFull(): boolean {
    return this.#fullSinceMs !== undefined;
  }

  notePeer(id: MemberId, isLogBlocked: boolean): void {
    if (isLogBlocked === (this.#blocked?.id === id)) return;
    this.#blocked = isLogBlocked ? { id, sinceMs: this.#member.nowMs() } : undefined;
  }

  /** Whether this member, which has room, should take over from that one. */
  isBlocked(id: MemberId): boolean {
    if (this.#blocked?.id !== id || this.#state !== 'roomy') return false;
    return this.#member.nowMs() - this.#blocked.sinceMs >= fullAfterMs;
  }

  /** @param view undefined unless this member is the coordinator */
  step(view: RoleView | undefined): void {
    const member = this.#member;
    this.#measure();
    const others = view?.members.filter(({ id, isVoter }) => isVoter && id !== member.id) ?? [];
    for (const { id, report } of others)
      if (report) this.notePeer(id, report.isLogBlocked === true);
    const heirs = member.own.isLogBlocked ? others.filter(mayHoldVote) : [];
    // They must win the election without this member's vote.
    if (2 * heirs.length > others.length + 1) member.handLeadershipTo(heirs[0]!.id);
  }

  #measure(): void {
    const member = this.#member;
    if (member.nowMs() < this.#measuresAtMs) return;
    this.#measuresAtMs = Number.POSITIVE_INFINITY;
    this.#disk.space((space) => {
      if (member.stopped.aborted) return;
      this.#measuresAtMs = member.nowMs() + measureEveryMs;
      if (space instanceof QuorateError)
        member.logger.debug({ err: space }, 'could not determine the free disk space');
      this.#state = space instanceof QuorateError ? undefined : this.#judge(space);
    });
  }

  #judge(space: Space): Report['disk'] {
    const nowMs = this.#member.nowMs();
    const { usedBytes = 0, isDiskFull = space.freeBytes < freeBytesMin(space) } =
      this.#store() ?? {};
    if (isDiskFull || this.#member.own.isLogFull) {
      this.#fullSinceMs ??= nowMs;
      return nowMs - this.#fullSinceMs >= fullAfterMs ? 'full' : 'tight';
    }
    this.#fullSinceMs = undefined;
    return hasRoom(space, usedBytes) ? 'roomy' : 'tight';
  }
}
