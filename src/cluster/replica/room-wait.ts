/** Keeps a replica whose member ran out of disk space a client, until the whole store fits again. */
import { backoffAfter } from '../../base/backoff.ts';
import type { Space } from '../../ports/disk.ts';
import type { Logger } from '../../ports/logger.ts';
import type { Ports } from '../../ports/ports.ts';
import { settled } from '../../ports/settled.ts';
import { bytesToJoin } from '../roles/room.ts';
import { Notices } from './notices.ts';

/** Each join copies the store, and each full disk interrupts the writes. */
const backoff = { firstMs: 10_000, maxMs: 600_000 };
const forgetAfterMs = 3_600_000;

export class RoomWait {
  readonly #ports: Pick<Ports, 'clock' | 'disk'>;
  readonly #logger: Logger;
  readonly #notices: Notices;
  #latest = { times: 0, atMs: 0 };
  #storeBytes = 0;
  /** `fits` is checked again until it has joined, which may be much later. */
  #state: 'none' | 'has-files' | 'waiting' | 'fits' = 'none';

  constructor(ports: Pick<Ports, 'clock' | 'disk'>, logger: Logger) {
    this.#ports = ports;
    this.#logger = logger;
    this.#notices = new Notices(ports.clock, logger, backoff.firstMs);
  }

  get mayJoin(): boolean {
    return this.#state === 'none' || this.#state === 'fits';
  }

  begin(): void {
    const atMs = this.#ports.clock.monotonicMs();
    const times = atMs - this.#latest.atMs > forgetAfterMs ? 1 : this.#latest.times + 1;
    this.#latest = { times, atMs };
    this.#state = 'has-files';
    this.#notices.reset();
    this.#logger.warn({}, 'the disk is full, so this replica is a client until the store fits');
  }

  end(): void {
    this.#state = 'none';
  }

  /**
   * Call it with each verdict, which shows that the cluster runs without this replica's files.
   * @param storeBytes undefined from a coordinator that doesn't know it
   */
  async check(storeBytes: number | undefined, discard: () => Promise<void>): Promise<void> {
    if (this.#state === 'none') return;
    const { clock, disk } = this.#ports;
    const hasFiles = this.#state === 'has-files';
    this.#state = 'waiting';
    if (hasFiles) {
      await discard().catch((err: unknown) =>
        this.#logger.warn({ err }, "could not finish deleting the former member's files"),
      );
    }
    const { times, atMs } = this.#latest;
    if (clock.monotonicMs() - atMs < backoffAfter(times, backoff)) return;
    const space = await settled<Space>((done) => disk.space(done));
    this.#storeBytes = storeBytes ?? this.#storeBytes;
    const neededBytes = Math.ceil(bytesToJoin(space, this.#storeBytes));
    if (space.freeBytes >= neededBytes) this.#state = 'fits';
    else {
      const text = `this replica stays a client: joining needs ${neededBytes} free bytes, and its disk has ${space.freeBytes}. Free some space, or enlarge the volume`;
      this.#notices.waiting(text);
    }
  }
}
