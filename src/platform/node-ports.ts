/** All ports of this process, on Node. */
import { QuorateError } from '../base/errors.ts';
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

/**
 * The real world.
 *
 * @param options.dataDir the root of the disk; made by `disk.makeDirectory('')`.
 * @param options.logger by default warnings and errors as lines of JSON on the standard error output
 */
export function nodePorts(options: { dataDir: string; logger?: Logger }): Ports {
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
  };
}
