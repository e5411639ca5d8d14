/**
 * An agent's platform dependencies: the ports and some process metadata. The entry point supplies
 * real ones, and the simulator supplies one set per node.
 */
import type { Clock } from '../ports/clock.ts';
import type { Crypto } from '../ports/crypto.ts';
import type { Disk } from '../ports/disk.ts';
import type { Logger } from '../ports/logger.ts';
import type { Packets } from '../ports/packets.ts';
import type { Patterns } from '../ports/patterns.ts';
import type { Random } from '../ports/random.ts';
import type { Streams } from '../ports/streams.ts';

/** A file's location: a disk rooted at its parent directory, and its name. */
export interface FilePlace {
  readonly disk: Disk;
  readonly name: string;
}

/** The platform services that an agent uses. */
export interface GossipHost {
  readonly clock: Clock;
  readonly random: Random;
  readonly streams: Streams;
  readonly packets: Packets;
  readonly crypto: Crypto;
  readonly patterns: Patterns;
  readonly logger: Logger;
  /** Resolves a path to a file location. */
  readonly place: (path: string) => FilePlace;
  /** The host name, which is the default agent name. */
  readonly hostName: string;
  /** Process metadata for `serf info`: operating system, architecture and versions. */
  readonly runtime: Readonly<Record<string, string>>;
}
