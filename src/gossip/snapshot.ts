/**
 * Persists what an agent needs to rejoin after a restart: known members, its incarnation number,
 * and its Lamport times, which prevent the replay of old events.
 *
 * The small file is replaced atomically (write, sync, rename), so it is crash-safe and needs no
 * compaction. Changes are batched for at most `writeIntervalMs` and flushed on close. Losing the
 * latest changes only slows the rejoin.
 *
 * Format: a format line, a line with the hexadecimal CRC32C of the rest, then JSON. An invalid file
 * is rejected entirely with a coded error.
 */
import { crc32c } from '../base/crc32c.ts';
import { QuorateError } from '../base/errors.ts';
import { joinBytes } from '../base/join-bytes.ts';
import type { Cancel } from '../ports/callbacks.ts';
import type { Clock } from '../ports/clock.ts';
import type { Disk } from '../ports/disk.ts';
import { unlessMissing } from '../ports/settled.ts';
import type { Address, LamportTimes } from '../swim/api.ts';

const formLine = 'quorate gossip snapshot 1';

/** The maximum file size, enough for over 100,000 members. */
const fileBytesMax = 32 * 1024 * 1024;

const writeIntervalMs = 500;

/** The agent state that is persisted across restarts. */
export interface Snapshot {
  /** The member's name. A snapshot with a different name is not used. */
  readonly name: string;
  readonly incarnation: number;
  readonly lamportTimes: LamportTimes;
  /** The other members that were alive or, if none was, those that had failed. */
  readonly members: readonly { readonly name: string; readonly address: Address }[];
  /** Whether the member left gracefully, in which case it does not rejoin automatically. */
  readonly left: boolean;
}

/** Encodes a snapshot file. */
export function encodeSnapshot(snapshot: Snapshot): Uint8Array {
  const body = new TextEncoder().encode(JSON.stringify(snapshot));
  const checksum = crc32c(body).toString(16).padStart(8, '0');
  const head = new TextEncoder().encode(`${formLine}\n${checksum}\n`);
  return joinBytes([head, body]);
}

/** Decodes a snapshot file. Throws `gossip-snapshot-damaged`. */
export function decodeSnapshot(content: Uint8Array): Snapshot {
  const headBytes = formLine.length + 1 + 8 + 1;
  const head = new TextDecoder().decode(content.subarray(0, headBytes));
  const body = content.subarray(headBytes);
  const [form, checksum] = head.split('\n');
  if (form !== formLine) {
    throw new QuorateError('gossip-snapshot-damaged', `the file does not begin with "${formLine}"`);
  }
  if (checksum !== crc32c(body).toString(16).padStart(8, '0')) {
    throw new QuorateError('gossip-snapshot-damaged', 'checksum mismatch');
  }
  const parsed: unknown = JSON.parse(new TextDecoder().decode(body));
  // The checksum matched, so encodeSnapshot wrote these bytes in this format version.
  return parsed as Snapshot;
}

/** Reads the snapshot, or undefined if there is no file. */
export async function readSnapshot(disk: Disk, path: string): Promise<Snapshot | undefined> {
  const content = await unlessMissing<Uint8Array>((then) =>
    disk.readWhole(path, fileBytesMax, then),
  );
  return content && decodeSnapshot(content);
}

/** The dependencies of a {@link SnapshotWriter}. */
export interface SnapshotWriterOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly path: string;
  /** Returns the state to write. Called at the time of each write. */
  readonly current: () => Snapshot;
  /** Called when a write fails. The next change retries it. */
  readonly failed: (error: QuorateError) => void;
}

/** Keeps the file up to date. */
export class SnapshotWriter {
  readonly #options: SnapshotWriterOptions;
  #timer: Cancel | undefined;
  #writing: Promise<void> | undefined;
  #changedWhileWriting = false;
  #closed = false;

  constructor(options: SnapshotWriterOptions) {
    this.#options = options;
  }

  /** Schedules a write. */
  changed(): void {
    if (this.#closed) return;
    if (this.#writing !== undefined) {
      this.#changedWhileWriting = true;
      return;
    }
    this.#timer ??= this.#options.clock.after(writeIntervalMs, () => {
      this.#timer = undefined;
      void this.#write();
    });
  }

  /** Writes the last state and stops. */
  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    this.#timer?.();
    await this.#writing;
    await this.#write();
  }

  async #write(): Promise<void> {
    const { disk, path, current, failed } = this.#options;
    this.#writing = new Promise((resolve) => {
      disk.writeAtomically(path, encodeSnapshot(current()), (error) => {
        if (error !== null) failed(error);
        resolve();
      });
    });
    await this.#writing;
    this.#writing = undefined;
    if (this.#changedWhileWriting) {
      this.#changedWhileWriting = false;
      this.changed();
    }
  }
}
