/// <reference lib="esnext.disposable" preserve="true" />
/** The public API of a gossip agent. */

import type { Address } from '../ports/streams.ts';
import type { GossipStatistics, Member, QueryFilter } from '../swim/api.ts';
import type { Coordinate } from '../swim/coordinate.ts';
import type { GossipSettings } from '../swim/settings.ts';
import type { MemberEvent, ReceivedQuery, UserEvent } from './events.ts';
import type { KeysOutcome } from './rpc/reply.ts';
import type { SharedMap, SharedValue } from './values/shared.ts';

/** The network type that the timers are tuned for. */
export type PresetName = 'lan' | 'wan' | 'local';

/** The configuration of a gossip agent. Every field is optional. */
export interface GossipConfig {
  /** A name of 1 … 128 characters, unique in the cluster. Default: the host name. */
  readonly name?: string;
  /** The `host:port` for UDP and TCP; port 0 picks a free port. Default `127.0.0.1:7946`. */
  readonly bind?: string;
  /** The `host:port` that other members connect to. Default: the bound address. */
  readonly advertise?: string;
  /**
   * Members to join at startup. `openGossip` rejects with `gossip-join-failed` if all fail. If the
   * list includes this member and no other responds, it opens alone and keeps trying. Default: none.
   */
  readonly join?: readonly string[];
  /** Members to join in the background, retrying until one succeeds. Default: none. */
  readonly retryJoin?: RetryJoin;
  /**
   * Skips events sent before the join. If false, the events that peers still retain are buffered
   * for the first reader of `events()`; after a restart with `snapshotPath`, only the missed ones.
   * Default true, as in Serf.
   */
  readonly ignoreOldEvents?: boolean;
  /** Metadata that other members can read. Default: none. */
  readonly tags?: Readonly<Record<string, string>>;
  /**
   * The encryption key for all traffic: 16, 24 or 32 bytes, raw or base64. Default: no encryption.
   */
  readonly key?: Uint8Array | string;
  /**
   * A keyring file in Serf's format, which persists key rotations. It overrides `key`, and is
   * initialized from `key` if missing. Default: none.
   */
  readonly keyringPath?: string;
  /** The timer preset. Default `lan`. */
  readonly preset?: PresetName;
  /** Overrides of individual preset values. Default: none. */
  readonly settings?: Partial<GossipSettings>;
  /** The `host:port` on which to serve Serf's agent RPC. Default: none. */
  readonly rpc?: string | undefined;
  /** The key that RPC clients must authenticate with. Default: none. */
  readonly rpcAuthKey?: string;
  /** A state file that lets the agent rejoin after a restart. Default: none. */
  readonly snapshotPath?: string;
  /** Rejoins on restart even after a graceful leave. Default false. */
  readonly rejoinAfterLeave?: boolean;
  /**
   * Gossips beyond loopback without a key, or serves the RPC there without `rpcAuthKey`. Anyone who can
   * reach the agent can then join and send commands. Default false.
   */
  readonly allowInsecure?: boolean;
  /** @hidden Also rejects an RPC address beyond loopback that has an `rpcAuthKey`. Default: it only warns. */
  readonly strictSecurity?: boolean;
  /** Limits of the shared values. Default: see {@link ValuesConfig}. */
  readonly values?: ValuesConfig;
  /** Aborts startup. Use `close()` or `leave()` to stop a running agent. Default: none. */
  readonly signal?: AbortSignal;
}

/** Options for joining in the background. */
export interface RetryJoin {
  readonly addresses: readonly string[];
  /** The delay between attempts. Default 30,000. */
  readonly intervalMs?: number;
  /** The maximum number of attempts; 0 means no limit. Default 0. */
  readonly attemptsMax?: number;
}

/** Limits of the shared values. Use the same limits on all members. */
export interface ValuesConfig {
  /** The maximum number of keys in all values and maps, including tombstones. Default 10,000. */
  readonly entriesMax?: number;
  /** The maximum total size of all entries, up to 8 MiB. Default 4 MiB. */
  readonly bytesMax?: number;
  /** The maximum encoded size of one value. Default 64 KiB. */
  readonly valueBytesMax?: number;
  /** How long the tombstone of a deleted key is retained. Default 24 hours. */
  readonly tombstoneMs?: number;
  /**
   * How far another member's clock may be ahead of the local one. Default 5 minutes, or
   * `tombstoneMs` if that is less.
   */
  readonly driftMaxMs?: number;
  /**
   * The interval of anti-entropy with a random member. Default 10 s (`lan`), 20 s (`wan`) or 5 s
   * (`local`).
   */
  readonly compareIntervalMs?: number;
}

/** A live view of the members known to this agent. */
export interface Members extends Iterable<Member> {
  /** The number of known members, including this one and those that failed or left. */
  readonly size: number;
  get(name: string): Member | undefined;
  /** Returns the live members, including this one. */
  alive(): Member[];
  /** Yields future changes. Throws `gossip-slow-consumer` if 10,000 are unread. */
  changes(options?: { readonly signal?: AbortSignal }): AsyncIterableIterator<MemberEvent>;
}

/** Options of `query()`. */
export interface QueryOptions {
  /** Selects the members that handle the query. Default: all members. */
  readonly filter?: QueryFilter;
  /**
   * How long to collect responses. Default 16 gossip rounds · ⌈log10(n + 1)⌉: 3.2 s on a small LAN.
   */
  readonly timeoutMs?: number;
  /** Requests an acknowledgement from every member that receives the query. Default false. */
  readonly acknowledge?: boolean;
  /** How many other members relay each response, to tolerate packet loss: 0 … 5. Default 0. */
  readonly relayFactor?: number;
  /** Stops collecting responses. Default: none. */
  readonly signal?: AbortSignal;
}

/** A response to a query, or an acknowledgement if those were requested. */
export type QueryAnswer =
  | { readonly type: 'ack'; readonly from: string }
  | { readonly type: 'response'; readonly from: string; readonly payload: Uint8Array };

/** Handles a query. Return undefined to send no response. */
export type QueryHandler = (
  query: ReceivedQuery,
) => Uint8Array | string | undefined | Promise<Uint8Array | string | undefined>;

/** The result of `join()`. */
export interface JoinResult {
  /** How many of the addresses were joined, at least one. */
  readonly joined: number;
  readonly failures: readonly { readonly address: string; readonly reason: string }[];
}

/** Manages the cluster's encryption keys. Operations apply to all members and are idempotent. */
export interface ClusterKeys {
  /** Lets every member decrypt with this key. */
  install(key: Uint8Array | string): Promise<KeysOutcome>;
  /** Makes every member encrypt with this key, which must be installed. */
  use(key: Uint8Array | string): Promise<KeysOutcome>;
  /** Removes a key from every member. It must not be the active key. */
  remove(key: Uint8Array | string): Promise<KeysOutcome>;
  /** Lists the installed keys, with the number of members that have each. */
  list(): Promise<KeysOutcome>;
}

/** Why an agent is no longer running. */
export interface CloseReason {
  readonly reason: 'left' | 'closed' | 'failed';
  /** Set for `failed`: `gossip-name-conflict` or a network error. */
  readonly error?: Error;
}

/**
 * A running member of a gossip cluster.
 *
 * Every method fails with `gossip-stopped` after `leave` or `close`.
 */
export interface Gossip {
  readonly name: string;
  /** The advertised address. */
  readonly address: Address;
  /** The address of the agent RPC listener, if enabled. */
  readonly rpcAddress: Address | undefined;
  readonly members: Members;
  readonly keys: ClusterKeys;
  /** Resolves when the agent stops for any reason. It never rejects. */
  readonly closed: Promise<CloseReason>;

  /**
   * Joins through `host:port` addresses, resolving names. Throws `gossip-join-failed` if all fail.
   */
  join(addresses: readonly string[], options?: JoinOptions): Promise<JoinResult>;
  /**
   * Passes shared values on and leaves gracefully, so that the others see `left` and not `failed`;
   * then closes.
   */
  leave(): Promise<void>;
  /** Stops immediately and releases all resources. Other members will see this one as failed. */
  close(): Promise<void>;
  /** {@link Gossip.leave}, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>;

  /** Replaces this member's tags; encoded they take at most 512 bytes. */
  setTags(tags: Readonly<Record<string, string>>): void;
  /** Sends an event to all members; name and payload together at most 512 bytes. */
  event(name: string, payload?: Uint8Array | string, options?: { coalesce?: boolean }): void;
  /** Yields future events, including this member's own, optionally filtered by name. */
  events(options?: EventsOptions): AsyncIterableIterator<UserEvent>;
  /**
   * Queries all members, including this one. Ends on timeout or when the consumer stops iterating.
   */
  query(
    name: string,
    payload?: Uint8Array | string,
    options?: QueryOptions,
  ): AsyncIterableIterator<QueryAnswer>;
  /** Registers a handler for queries with this name. Returns a function that removes it. */
  answer(name: string, handler: QueryHandler): () => void;
  /** Marks a failed member as left. With `prune`, also removes it from the member list. */
  forceLeave(name: string, options?: { prune?: boolean }): Promise<void>;

  /** A value shared by all members that open it. */
  value<T>(name: string): SharedValue<T>;
  /** A map shared by all members that open it. */
  map<T>(name: string): SharedMap<T>;
  /**
   * Pulls newer shared values from a member that has caught up, or else from all live members.
   * Resolves with the last one's name, or undefined if there is none. Throws `timeout` if a live
   * member that it needs does not respond for 60 seconds.
   */
  pullValues(options?: { signal?: AbortSignal }): Promise<string | undefined>;

  /** The estimated round trip to a member in milliseconds, or undefined if it is not known. */
  roundTripMs(name: string): number | undefined;
  coordinate(name?: string): Coordinate | undefined;
  statistics(): GossipStatistics;
}

/** Options of `events()`. */
export interface EventsOptions {
  /** Yields only events with this name. Default: all events. */
  readonly name?: string;
  /** Ends the iteration. Default: none. */
  readonly signal?: AbortSignal;
}

/** Options of `join()`. */
export interface JoinOptions {
  /** Skips events sent before the join. Default true. */
  readonly ignoreOldEvents?: boolean;
  /** Aborts the join. Default: none. */
  readonly signal?: AbortSignal;
}
