/**
 * Creates Node's implementations of all ports: the interfaces for clock, disk, network and so on.
 */
import { hostname } from 'node:os';
import { resolve } from 'node:path';
import { QuorateError } from '../base/errors.ts';
import type { Bucket, BucketOptions, BucketUse, OpenedBucket } from '../ports/bucket.ts';
import type { Logger } from '../ports/logger.ts';
import type { Ports } from '../ports/ports.ts';
import { NodeCrypto } from './crypto/node-crypto.ts';
import { nodeRandom } from './crypto/node-random.ts';
import { NodeDisk } from './files/node-disk.ts';
import { NodeStores } from './files/node-stores.ts';
import { jsonLogger } from './logging/json-logger.ts';
import { NodePackets } from './net/node-packets.ts';
import { NodeStreams } from './net/node-streams.ts';
import { NodeClock } from './node-clock.ts';

/** The I/O interfaces (ports), plus those that a replica of a self-managing cluster needs. */
export interface NodePorts extends Ports {
  readonly hostName: string;
  readonly process: { readonly host: string; readonly pid: number; readonly dataDir: string };
  setAside(files: readonly string[]): Promise<string>;
  openBucket(
    bucket: string | BucketOptions | Bucket<AbortSignal>,
    use?: BucketUse,
  ): Promise<OpenedBucket>;
}

/**
 * Creates the real ports.
 * @param options.dataDir the root of the disk; created by `disk.makeDirectory('')`.
 * @param options.logger by default, logs warnings and errors to stderr as JSON lines
 */
export function nodePorts(options: { dataDir: string; logger?: Logger }): NodePorts {
  if (typeof options.dataDir !== 'string') {
    throw new QuorateError(
      'invalid-config',
      '`dataDir` is required: specify a persistent directory',
    );
  }
  return {
    clock: new NodeClock(),
    random: nodeRandom(),
    disk: new NodeDisk(options.dataDir),
    stores: new NodeStores(options.dataDir),
    streams: new NodeStreams(),
    packets: new NodePackets(),
    crypto: new NodeCrypto(),
    logger: options.logger ?? jsonLogger({ level: 'warn' }),
    hostName: hostname(),
    process: { host: hostname(), pid: process.pid, dataDir: resolve(options.dataDir) },
    setAside: async (files) =>
      (await import('./files/set-aside.ts')).setAside(options.dataDir, files),
    openBucket: async (bucket, use) =>
      (await import('./bucket/open-bucket.ts')).openBucket(bucket, options.dataDir, use),
  };
}
