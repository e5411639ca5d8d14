/**
 * The backups in progress on a member. Each group is read at one applied index, in small steps with a
 * turn of the event loop in between, so that the member keeps working.
 *
 * An abandoned backup would pin old state in memory and old pages on disk. It is therefore aborted
 * after an idle timeout, or when its group or the member closes.
 */

import { QuorateError } from '../../base/errors.ts';
import type { NamesOf } from '../../base/known-options.ts';
import type { BackupEnd, BackupGroupHead, BackupHead } from '../../engine/backup/backup-format.ts';
import { BackupWriter } from '../../engine/backup/backup-writer.ts';
import type { Engine } from '../../engine/engine.ts';
import type { GroupId } from '../../engine/ids.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import type { Ports } from '../../ports/ports.ts';
import { endOfTurn, nextSlice, sleep } from '../../ports/sleep.ts';
import { DiskSession } from '../drivers/disk-session.ts';
import { type RequestOptions, requestOptionNames } from '../requests.ts';
import { type BackupChunk, BackupIterator } from './backup-iterator.ts';
import type { ClockAnchor } from './clock-anchor.ts';
import { tailEntries } from './log-tail.ts';
import { snapshotParts } from './snapshot-parts.ts';

/** Options of backups and exports. */
export interface BackupOptions extends RequestOptions {
  /**
   * `linearizable` includes every write acknowledged before the call. `local` includes what this
   * member has applied, and needs no quorum. Default `linearizable`.
   */
  readonly consistency?: 'linearizable' | 'local';
  /** Waits until this member has applied this index. Default: none. */
  readonly at?: number;
}

export const backupOptionNames: NamesOf<BackupOptions> = {
  ...requestOptionNames,
  consistency: ['linearizable', 'local'],
  at: 'number',
};

/** A group in a backup. */
export type BackupGroup = BackupGroupHead;

/** What backups need of their member. */
export interface BackupHost {
  readonly engine: Engine;
  readonly id: number;
  nowMs(): number;
  wallMs(): number;
  wake(): void;
  after(delayMs: number, callback: () => void): Cancel;
}

/** A group to back up. `ready` waits for the consistency and index that the options require. */
export interface BackupTaking {
  readonly group: GroupId;
  readonly name: string;
  readonly ready: () => Promise<void>;
  /** Whether the entries that are stored but not applied follow the state. Default false. */
  readonly isWholeLog?: boolean;
}

/** The limit on groups whose state is held frozen for backups at once. */
const walksMax = 16;
/** A backup that is idle for this long is considered abandoned. */
const idleMsMax = 120_000;

export class Backups {
  /** Set once a store is open on this member. */
  anchor: Pick<ClockAnchor, 'offsetMs'> | undefined;
  readonly #host: BackupHost;
  /** The member's name. */
  readonly #name: string;
  readonly #ports: Pick<Ports, 'clock' | 'crypto' | 'disk'>;
  readonly #walks = new Set<BackupIterator>();
  #cancelWatch: Cancel | undefined;

  constructor(host: BackupHost, name: string, ports: Pick<Ports, 'clock' | 'crypto' | 'disk'>) {
    this.#host = host;
    this.#name = name;
    this.#ports = ports;
  }

  /** Captures a group's state as soon as it is safe to read. */
  async iterate({ group, name, ready, isWholeLog }: BackupTaking): Promise<BackupIterator> {
    for (;;) {
      await ready();
      const { engine } = this.#host;
      // Write back cached changes in slices first. Capturing the state would otherwise do it all at
      // once.
      while (engine.replica(group)?.machine.kept?.prepare?.() === true)
        await nextSlice(this.#ports.clock);
      const replica = engine.replica(group);
      if (replica === undefined) {
        throw new QuorateError('group-deleted', `${name} was deleted`);
      }
      if (replica.diverged !== undefined) throw replica.diverged;
      // A snapshot install began in the meantime: wait for it to finish.
      if (engine.isInstalling(group) || replica.isReplaying) continue;
      if (replica.isPassive && replica.appliedIndex === 0)
        throw new QuorateError('no-leader', `group ${name} has not reached this member yet`);
      if (this.#walks.size >= walksMax) {
        throw new QuorateError('over-quota', `too many backups in progress (limit: ${walksMax})`);
      }
      const iterator = new BackupIterator(name, replica, engine.log.openGroup(group), isWholeLog);
      iterator.usedMs = this.#host.nowMs();
      this.#walks.add(iterator);
      this.#watch();
      return iterator;
    }
  }

  /** Yields a state's chunks, one per turn of the event loop. */
  async *parts(iterator: BackupIterator): AsyncGenerator<BackupChunk, void> {
    try {
      for (;;) {
        await endOfTurn(this.#ports.clock);
        const part = iterator.next();
        if (part === undefined) break;
        yield part;
        iterator.usedMs = this.#host.nowMs();
      }
      if (iterator.fileIndex !== undefined) yield* this.#fileParts(iterator, iterator.fileIndex);
      if (iterator.log === undefined) return;
      const diskRead = async (): Promise<void> => {
        this.#host.wake();
        await sleep(this.#ports.clock, 1);
        iterator.check();
      };
      for await (const bytes of tailEntries(iterator.log, iterator.head, diskRead)) {
        yield { kind: 'entries', bytes };
        iterator.check();
        iterator.usedMs = this.#host.nowMs();
      }
    } finally {
      this.release(iterator);
    }
  }

  async *#fileParts(iterator: BackupIterator, index: number): AsyncGenerator<BackupChunk, void> {
    const session = new DiskSession(this.#ports.disk);
    try {
      for await (const part of snapshotParts(session, { group: iterator.group, index })) {
        yield part;
        iterator.check();
        iterator.usedMs = this.#host.nowMs();
      }
    } finally {
      await session.close();
    }
  }

  release(iterator: BackupIterator): void {
    iterator.end();
    this.#walks.delete(iterator);
    if (this.#walks.size > 0) return;
    this.#cancelWatch?.();
    this.#cancelWatch = undefined;
  }

  /** Aborts the backups of one group, or of all groups if none is given. */
  stop(error: QuorateError, group?: GroupId): void {
    for (const iterator of this.#walks) {
      if (group !== undefined && iterator.group !== group) continue;
      iterator.end(error);
      this.#walks.delete(iterator);
    }
    if (this.#walks.size > 0) return;
    this.#cancelWatch?.();
    this.#cancelWatch = undefined;
  }

  /** Streams a complete backup: the header, each group in sequence, and the trailer. */
  async *stream(backup: BackupParts): AsyncGenerator<Uint8Array, void> {
    const host = this.#host;
    const writer = new BackupWriter(this.#ports.crypto.createSha256(), backup.reusesMemory);
    const { engine, id: memberId } = host;
    const head: BackupHead = {
      clusterId: engine.clusterId,
      member: this.#name,
      memberId,
      timeMs: host.wallMs(),
      clockOffsetMs: this.anchor?.offsetMs,
    };
    yield writer.begin(head);
    for (const take of backup.takes) {
      const iterator = await take();
      backup.began(iterator.head);
      try {
        yield writer.group(iterator.head);
        for await (const { kind, bytes } of this.parts(iterator))
          yield* writer.content(kind, bytes);
        yield writer.groupEnd();
      } finally {
        this.release(iterator);
      }
    }
    const end = writer.end();
    backup.ended({ groups: backup.takes.length, sha256: writer.sha256 });
    yield end;
  }

  #watch(): void {
    if (this.#cancelWatch !== undefined) return;
    this.#cancelWatch = this.#host.after(idleMsMax / 4, () => {
      this.#cancelWatch = undefined;
      const error = new QuorateError(
        'timeout',
        'the backup timed out because it was not being read',
      );
      for (const iterator of this.#walks) {
        if (this.#host.nowMs() - iterator.usedMs < idleMsMax) continue;
        iterator.end(error);
        this.#walks.delete(iterator);
      }
      if (this.#walks.size > 0) this.#watch();
    });
  }
}

/** The groups to stream, and progress callbacks. */
export interface BackupParts {
  readonly takes: readonly (() => Promise<BackupIterator>)[];
  readonly reusesMemory: boolean;
  began(head: BackupGroup): void;
  ended(end: BackupEnd): void;
}

/**
 * A backup stream, which can be consumed once. The backup is complete if iteration ends without an
 * error. Test a restore to verify the stored copy.
 */
export class Backup implements AsyncIterable<Uint8Array> {
  readonly #backups: Backups;
  readonly #takes: (() => Promise<BackupIterator>)[];
  readonly #groups: BackupGroup[] = [];
  #first: BackupIterator | undefined;
  #begun = false;
  #sha256: string | undefined;
  /** Groups that are omitted because they are not open on the member that takes the backup. */
  readonly missing: readonly string[];
  /** @internal Set before iterating by a reader that is done with each chunk when it asks for the next. */
  reusesMemory = false;

  /**
   * Use `Group.backup` or `Member.backup`.
   * @param first the group that has already been captured
   */
  constructor(
    backups: Backups,
    {
      first,
      takings = [],
      missing = [],
    }: {
      readonly first?: BackupIterator;
      readonly takings?: readonly BackupTaking[];
      readonly missing?: readonly string[];
    },
  ) {
    this.#backups = backups;
    this.#first = first;
    this.missing = missing;
    this.#takes = takings.map((taking) => () => backups.iterate(taking));
    if (first !== undefined) {
      this.#groups.push(first.head);
      this.#takes.unshift(() => Promise.resolve(first));
    }
  }

  /** The groups captured so far, with their indexes. Available immediately for a single group. */
  get groups(): readonly BackupGroup[] {
    return this.#groups;
  }

  /** The checksum that identifies the backup. Available once the stream has been consumed. */
  get sha256(): string | undefined {
    return this.#sha256;
  }

  /** @throws QuorateError `group-deleted`, `closing`, or `timeout` if the consumer stalls */
  [Symbol.asyncIterator](): AsyncIterator<Uint8Array, void> {
    if (this.#begun) throw new QuorateError('closing', 'a backup stream can only be read once');
    this.#begun = true;
    const first = this.#first?.head;
    return this.#backups.stream({
      takes: this.#takes,
      reusesMemory: this.reusesMemory,
      began: (head) => {
        if (head !== first) this.#groups.push(head);
      },
      ended: ({ sha256 }) => {
        this.#sha256 = sha256;
      },
    });
  }

  /** Cancels the stream and releases its resources. */
  close(): void {
    if (this.#first !== undefined) this.#backups.release(this.#first);
  }
}
