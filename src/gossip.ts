/**
 * `quorate/gossip`: membership, failure detection, events, queries and eventually consistent
 * values. It uses HashiCorp Serf's wire protocol, so it can share a cluster with `serf agent`.
 */

import { kindsOf, type NamesOf, readOptions, unlessFalsy } from './base/known-options.ts';
import type { Gossip, GossipConfig, RetryJoin, ValuesConfig } from './gossip/api.ts';
import { openGossipOn } from './gossip/open.ts';
import { NodeCrypto } from './platform/crypto/node-crypto.ts';
import { nodeRandom } from './platform/crypto/node-random.ts';
import { filePlace } from './platform/files/file-place.ts';
import { jsonLogger } from './platform/logging/json-logger.ts';
import { NodePackets } from './platform/net/node-packets.ts';
import { NodeStreams } from './platform/net/node-streams.ts';
import { NodeClock } from './platform/node-clock.ts';
import { hostName, runtimeInfo } from './platform/process/process-info.ts';
import { re2Patterns } from './platform/re2-patterns.ts';
import { type WithAnyLogger, withAdaptedLogger } from './ports/application-logger.ts';
import type { Logger } from './ports/logger.ts';
import { lanSettings } from './swim/presets.ts';

export { type ErrorCode, QuorateError } from './base/errors.ts';
export type * from './gossip/api.ts';
export { type GossipDiscovery, gossipDiscovery } from './gossip/discovery.ts';
export type { MemberEvent, ReceivedQuery, UserEvent } from './gossip/events.ts';
export type { KeysOutcome } from './gossip/rpc/reply.ts';
export type {
  ChangesOptions,
  SharedMap,
  SharedValue,
  ValueChange,
} from './gossip/values/shared.ts';
export type { LogFacts, Logger } from './ports/logger.ts';
export type { Address } from './ports/streams.ts';
export type {
  GossipStatistics,
  LamportTimes,
  Member,
  MemberChange,
  MemberStatus,
  ProtocolVersions,
  QueryFilter,
  QueryKey,
} from './swim/api.ts';
export type { Coordinate } from './swim/coordinate.ts';
export type { GossipSettings, LifeguardSettings } from './swim/settings.ts';

/** Options of `openGossip()`. */
export interface OpenGossipOptions extends GossipConfig {
  /** A pino-style logger. Default: warnings and errors on stderr. */
  readonly logger?: Logger;
}

const retryJoinNames: NamesOf<RetryJoin> = {
  addresses: 'list',
  intervalMs: 'number',
  attemptsMax: 'number',
};
const valuesNames: NamesOf<ValuesConfig> = {
  entriesMax: 'number',
  bytesMax: 'number',
  valueBytesMax: 'number',
  tombstoneMs: 'number',
  driftMaxMs: 'number',
  compareIntervalMs: 'number',
};
const gossipOptionNames: NamesOf<OpenGossipOptions> = {
  name: 'id',
  bind: 'id',
  advertise: 'id',
  join: unlessFalsy('list'),
  retryJoin: retryJoinNames,
  ignoreOldEvents: 'boolean',
  tags: 'object',
  key: true,
  keyringPath: 'text',
  preset: ['lan', 'wan', 'local'],
  settings: unlessFalsy(kindsOf(lanSettings)),
  rpc: 'text',
  rpcAuthKey: 'text',
  snapshotPath: 'text',
  rejoinAfterLeave: 'boolean',
  allowInsecure: 'boolean',
  strictSecurity: 'boolean',
  values: valuesNames,
  signal: 'signal',
  logger: 'logger',
};

/**
 * Starts a gossip agent: binds its UDP and TCP port and joins the configured members.
 *
 * Throws `invalid-config`, `insecure-listener`, `address-in-use`, `address-unavailable`,
 * `name-not-resolved`, `gossip-join-failed`, `gossip-snapshot-damaged` or a disk error. All
 * resources are released on failure.
 *
 * @example
 * ```ts
 * import { openGossip } from 'quorate/gossip';
 *
 * const gossip = await openGossip({ name: 'a', bind: '127.0.0.1:7946', tags: { role: 'web' } });
 * for (const member of gossip.members) console.log(member.name, member.status);
 * gossip.event('deploy', 'v42');
 * await gossip.leave();
 * ```
 */
export function openGossip(options: WithAnyLogger<OpenGossipOptions> = {}): Promise<Gossip> {
  const { logger = jsonLogger({ level: 'warn' }), ...config } = readOptions(
    withAdaptedLogger<OpenGossipOptions>(options),
    gossipOptionNames,
  );
  const host = {
    clock: new NodeClock(),
    random: nodeRandom(),
    streams: new NodeStreams(),
    packets: new NodePackets(),
    crypto: new NodeCrypto(),
    patterns: re2Patterns,
    logger,
    place: filePlace,
    hostName: hostName(),
    runtime: runtimeInfo(),
  };
  return openGossipOn(host, config);
}

/** A new key of 32 random bytes in base64, for `key` and for `keys.install`. */
export function createGossipKey(): string {
  return new NodeCrypto().randomBytes(32).toBase64();
}
