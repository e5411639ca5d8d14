/**
 * The full set of ports of one process. Higher layers take the ones they need. The platform creates
 * real ones, and the simulator creates one set per node.
 */
import type { Clock } from './clock.ts';
import type { Crypto } from './crypto.ts';
import type { Disk } from './disk.ts';
import type { Logger } from './logger.ts';
import type { Packets } from './packets.ts';
import type { Random } from './random.ts';
import type { Stores } from './store.ts';
import type { Streams } from './streams.ts';

/** The interfaces through which a process accesses its environment. */
export interface Ports {
  readonly clock: Clock;
  readonly random: Random;
  readonly disk: Disk;
  readonly stores: Stores;
  readonly streams: Streams;
  readonly packets: Packets;
  readonly crypto: Crypto;
  readonly logger: Logger;
}
