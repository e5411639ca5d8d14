/**
 * A ballast file that is released when the disk is full. The member then rejects new proposals, but
 * can still make essential writes, snapshot and compact, which frees space.
 */
import { QuorateError } from '../../base/errors.ts';
import type { DiskRequests } from './disk-requests.ts';

export const reservePath = 'reserve';

export class Reserve {
  readonly #disk: DiskRequests;
  /** What is kept now. */
  #bytes = 0;
  /** `absent`: given up, or there was never room for it. */
  state: 'kept' | 'making' | 'absent' = 'absent';
  /** Whether there was need of it, and there has not been room for it since. */
  wasNeeded = false;

  constructor(disk: DiskRequests, isWanted: boolean) {
    this.#disk = disk;
    if (isWanted) return;
    this.state = 'kept';
    this.#bytes = Number.POSITIVE_INFINITY;
  }

  /**
   * Makes the reserve unless so much is there; it is no error when there is no room. Only where more
   * than `besidesBytes` stay free, since taking the last space would help nobody.
   */
  make(bytes: number, besidesBytes: number, then: (error: QuorateError | null) => void): void {
    if (this.state === 'making' || this.#bytes >= bytes) return then(null);
    const before = this.state;
    this.state = 'making';
    const keep = (kept: number): void => {
      this.state = 'kept';
      this.#bytes = kept;
      this.wasNeeded = false;
      then(null);
    };
    this.#disk.facts(reservePath, (facts) => {
      const found = facts instanceof QuorateError ? 0 : facts.sizeBytes;
      if (found >= bytes) return keep(found);
      this.#disk.space((space) => {
        const isRoom =
          !(space instanceof QuorateError) && space.freeBytes + found >= bytes + besidesBytes;
        if (!isRoom) {
          this.state = before;
          return then(space instanceof QuorateError ? space : null);
        }
        const create = (): void =>
          this.#create(bytes, (error) => {
            if (error === null) return keep(bytes);
            this.state = 'absent';
            then(isFull(error) ? null : error);
          });
        // It takes the place of a smaller one.
        if (facts instanceof QuorateError) create();
        else this.#remove(create);
      });
    });
  }

  #create(bytes: number, then: (error: QuorateError | null) => void): void {
    const create = { type: 'create' as const, path: reservePath, sizeBytes: bytes };
    this.#disk.run(create, (error) => {
      if (error === null) then(null);
      else this.#remove(() => then(error));
    });
  }

  /** Gives the space back. */
  giveUp(then: () => void): void {
    this.state = 'making';
    this.wasNeeded = true;
    this.#remove(() => {
      this.state = 'absent';
      then();
    });
  }

  /** Whether it is there or not, afterwards it is not, as far as that can be had. */
  #remove(then: () => void): void {
    this.#bytes = 0;
    this.#disk.run({ type: 'remove', path: reservePath }, () => then());
  }
}

/** Whether an operation failed for want of space. */
export function isFull(error: QuorateError): boolean {
  return error.code === 'disk-full' || error.code === 'short-write';
}
