/**
 * The clock anchor: a file in which a member notes how far its wall clock is ahead of cluster time.
 * After a restart, that offset tells what cluster time would be had the cluster never stopped. Only
 * differences on this member's own clock matter, so constant skew has no effect. A backup passes
 * the offset on in its header, and a self-managing cluster through the record in its bucket.
 */
import { QuorateError } from '../../base/errors.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Disk } from '../../ports/disk.ts';
import type { Logger } from '../../ports/logger.ts';

export interface AnchorInit {
  readonly disk: Pick<Disk, 'readWhole' | 'writeAtomically'>;
  readonly path: string;
  /** Identifies the cluster and member that wrote the file, because the directory may be reused. */
  readonly owner: string;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The offset is rewritten only after it drifts this far. Less is not worth a synced write. */
const toleranceMs = 250;
const fileBytesMax = 256;
const anchorPattern = /^(\S+) (-?\d{1,15})\n$/;
const anyOwner = '*';

/** The file that holds a group's offset between the wall clock and cluster time. */
export function anchorPath(group: string): string {
  return `${group}-clock`;
}

export const storeGroup = 'kv';
export const storeAnchorPath = anchorPath(storeGroup);

/** Reads the saved offset between the wall clock and cluster time; undefined if there is none. */
export function readAnchor(disk: AnchorInit['disk']): Promise<number | undefined> {
  return new Promise((resolve) =>
    disk.readWhole(storeAnchorPath, fileBytesMax, (result) => {
      const found = result instanceof QuorateError ? null : parseAnchor(result);
      resolve(found === null ? undefined : Number(found[2]));
    }),
  );
}

/**
 * Writes a clock offset that the next member in this directory will use. @throws QuorateError a
 * disk error
 */
export function placeAnchor(
  disk: AnchorInit['disk'],
  offsetMs: number,
  group = storeGroup,
): Promise<void> {
  const content = new TextEncoder().encode(`${anyOwner} ${offsetMs}\n`);
  return new Promise((resolve, reject) =>
    disk.writeAtomically(anchorPath(group), content, (error) =>
      error ? reject(error) : resolve(),
    ),
  );
}

function parseAnchor(bytes: Uint8Array): RegExpExecArray | null {
  return anchorPattern.exec(String.fromCharCode(...bytes));
}

export class ClockAnchor {
  readonly #init: AnchorInit;
  #offsetMs: number | undefined;
  /** The latest file operation. Never rejects. */
  #settled: Promise<void>;

  constructor(init: AnchorInit) {
    this.#init = init;
    this.#settled = this.#read();
  }

  /** Resolves when no file operation is running. */
  get settled(): Promise<void> {
    return this.#settled;
  }

  get offsetMs(): number | undefined {
    return this.#offsetMs;
  }

  /** The cluster time by this member's wall clock; undefined if no offset has been recorded. */
  get nowMs(): number | undefined {
    if (this.#offsetMs === undefined) return undefined;
    return Math.max(0, Math.floor(this.#init.clock.wallMs() - this.#offsetMs));
  }

  /** Records the current cluster time. A failed write is logged, and the next call repeats it. */
  set(clusterMs: number): void {
    const offsetMs = Math.round(this.#init.clock.wallMs() - clusterMs);
    this.#settled = this.#settled.then(() => this.#write(offsetMs));
  }

  #read(): Promise<void> {
    const { disk, path, owner, logger } = this.#init;
    return new Promise((resolve) =>
      disk.readWhole(path, fileBytesMax, (result) => {
        if (!(result instanceof QuorateError)) {
          const [, writer, offset] = parseAnchor(result) ?? [];
          if (writer === owner || writer === anyOwner) this.#offsetMs = Number(offset);
        } else if (result.code !== 'file-not-found')
          logger.warn({ err: result, path }, 'could not read how long this member was stopped');
        resolve();
      }),
    );
  }

  async #write(offsetMs: number): Promise<void> {
    if (this.#offsetMs !== undefined && Math.abs(offsetMs - this.#offsetMs) <= toleranceMs) return;
    const { disk, path, owner, logger } = this.#init;
    const content = new TextEncoder().encode(`${owner} ${offsetMs}\n`);
    const err = await new Promise((resolve) => disk.writeAtomically(path, content, resolve));
    if (err === null) this.#offsetMs = offsetMs;
    else logger.warn({ err, path }, 'could not record cluster time; downtime may not be counted');
  }
}
