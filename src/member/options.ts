/** The options of `openMember()` and related types. */

import { listOf, type NamesOf, unlessFalsy } from '../base/known-options.ts';
import type { LogOptions } from '../engine/log/settings.ts';
import type { EngineSettings } from '../engine/settings.ts';
import { readLinkTls } from '../ports/access-fields.ts';
import type { Logger } from '../ports/logger.ts';
import type { Stream } from '../ports/streams.ts';
import type { DeadMemberPolicy, Discovery } from './cluster/discovery.ts';
import type { LinkTls } from './drivers/link-driver.ts';

/** An initial member of a cluster. All initial members must use the same list. */
export interface PeerOption {
  readonly name: string;
  /** The member's peer address, as `host:port`. */
  readonly address: string;
}

/** Advanced limits and timings. Change them only after measuring. */
export interface MemberSettings extends Partial<EngineSettings> {
  /** Options of the write-ahead log. Default: no overrides. */
  readonly log?: LogOptions;
}

/** Options of `openMember()`. */
export interface MemberOptions {
  /** Unique among the cluster's members; at most 256 bytes of UTF-8. */
  readonly name: string;
  /** The data directory, created if missing. It must not be shared. */
  readonly dataDir: string;
  /**
   * All members, including this one. Use the same list on every member: at first start, on restart
   * and when adding members. Members with empty directories join the existing cluster, or bootstrap
   * one once all peers are up and empty. A member with data uses the list only to find peers whose
   * address has changed. Default: none.
   */
  readonly peers?: readonly PeerOption[];
  /**
   * `host:port` addresses through which to join an existing cluster. Later they are used to find
   * members whose address has changed. Default: none.
   */
  readonly join?: readonly string[];
  /**
   * If the directory is empty, replaces the member of the same name, which has lost its disk. The
   * replacement gets a new id after the old member has been unresponsive for 10 s, and does not
   * vote until it has caught up. Requires `secret` or `tls` except on loopback. Default false.
   */
  readonly replaceLostDisk?: boolean;
  /**
   * Finds members to join if neither `peers` nor `join` is set, and advertises this member's
   * address. It never changes the set of voters. Default: none.
   */
  readonly discovery?: Discovery;
  /**
   * How to handle members that `discovery` has not seen for a long time. Default: log a warning.
   */
  readonly deadMembers?: DeadMemberPolicy;
  /**
   * Distinguishes clusters that were bootstrapped with the same member names. If set, a cluster
   * with a different token rejects this member with `wrong-cluster`. Default: none.
   */
  readonly clusterToken?: string;
  /**
   * The `host:port` to listen on for peers; port 0 picks a free port. Default: this member's
   * address in `peers`, or else a free loopback port.
   */
  readonly listen?: string;
  /** Additional addresses to listen on, for example on another network. Default: none. */
  readonly listenAlso?: readonly string[];
  /** The address that peers connect to. Default: the one in `peers`, or else the listen address. */
  readonly advertise?: string;
  /**
   * Whether a member that restarts with a new address announces it. If false, peers use the old
   * address until `Member.setMemberAddress` changes it. Default true.
   */
  readonly moves?: boolean;
  /**
   * Decides whether a process that advertises this address may join. Default: any process may join
   * that passes the `secret` or `tls` check, if one is configured.
   */
  readonly admits?: (address: string) => boolean;
  /**
   * Whether non-members that have the secret or a certificate may remove and promote members, as
   * `quorate members` does. Default true.
   */
  readonly changesFromOutside?: boolean;
  /** Metadata that other members can read, such as this member's client URL. Default: none. */
  readonly tags?: Readonly<Record<string, string>>;
  /**
   * A shared secret that authenticates peers and encrypts their traffic. It is never transmitted.
   * With a list, peers need one of its secrets, which allows rotation.
   * Default: none.
   */
  readonly secret?: string | readonly string[];
  /** Mutual TLS. Certificate files are reloaded when they change. Default: none. */
  readonly tls?: LinkTls;
  /**
   * Listens beyond loopback without `secret` or `tls`. Anyone who can reach the member can then read and
   * change everything, so use it only on a private network. `cluster` never allows that. Default false.
   */
  readonly allowInsecure?: boolean;
  /**
   * Handles connections to the peer listener that use another protocol. The stream still delivers
   * the first bytes that the client sent. Default: none.
   */
  readonly service?: (stream: Stream) => void;
  /** A pino-style logger. Default: warnings and errors as JSON lines on stderr. */
  readonly logger?: Logger;
  /**
   * The timeout of requests that do not set their own. Default 5,000, and no timeout for opening a
   * group.
   */
  readonly requestTimeoutMs?: number;
  /** Requests that take longer are logged as warnings; Infinity disables this. Default 1,000. */
  readonly slowRequestMs?: number;
  /** Aborts opening, or closes the member once it is open. Default: none. */
  readonly signal?: AbortSignal;
  /**
   * Starts despite a corrupt log (`log-damaged`, `vote-damaged`), keeps the intact data and
   * recovers the rest from peers. Until then this member neither votes nor counts towards a quorum.
   * The others need a quorum without it, so a two-member cluster cannot be repaired. A group that
   * has diverged (`replica-diverged`) is rebuilt in the same way. A member that is alone instead
   * accepts the state to which its code replays the log. Default false. With `cluster`, a store
   * replaces a failed member by itself, unless this is set to false.
   */
  readonly repair?: boolean;
  /** The Raft tick interval. Default 50, which gives an election timeout of 1 to 2 s. */
  readonly tickMs?: number;
  /**
   * Advanced tuning, rarely needed. Use the same settings on all members. Default: no overrides.
   */
  readonly settings?: MemberSettings;
}

export const memberOptionNames: NamesOf<MemberOptions> = {
  name: 'text',
  dataDir: 'text',
  peers: listOf({ name: 'text', address: 'text' }),
  join: unlessFalsy('list'),
  replaceLostDisk: 'boolean',
  discovery: 'object',
  deadMembers: { afterMs: 'number', decide: 'function' },
  clusterToken: 'id',
  listen: 'text',
  listenAlso: 'list',
  advertise: 'text',
  moves: 'boolean',
  admits: 'function',
  changesFromOutside: 'boolean',
  tags: 'object',
  secret: true,
  allowInsecure: 'boolean',
  tls: readLinkTls,
  service: 'function',
  logger: 'logger',
  requestTimeoutMs: 'number',
  slowRequestMs: 'number',
  signal: 'signal',
  repair: 'boolean',
  tickMs: 'number',
  settings: true,
};
