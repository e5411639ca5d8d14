/**
 * The inputs and effects of the gossip core. Its only entry point,
 * `GossipCore.handle(input, nowMs)`, updates the state synchronously and deterministically, and
 * returns effects in execution order. The core uses no clock, socket or timer. Its driver must:
 *
 * 1. Pass each UDP packet as `packet`, and send each `send-packet`.
 * 2. Pass TCP events as `stream-…` inputs, and execute `open-stream`, `write-stream` and
 *    `close-stream`.
 * 3. Call `handle({ type: 'wake' }, nowMs)` at `core.wakeAtMs`, rereading it after every call.
 *    Early and late wakes are harmless.
 * 4. Pass application commands, with a `request` id if they have a result, and settle each at its
 *    `done` effect. Exactly one arrives, at the latest after a configured timeout.
 *
 * `nowMs` never decreases and may be fractional, since it measures round trips. An invalid command
 * throws a {@link QuorateError} before any change. Invalid packets and streams never throw; they
 * are dropped and counted by reason.
 */
import type { Patterns } from '../ports/patterns.ts';
import type { Random } from '../ports/random.ts';
import type { Coordinate } from './coordinate.ts';
import type { GossipSettings } from './settings.ts';

/** A numeric IP address and a port. The driver resolves host names. */
export interface Address {
  /** Dotted-decimal IPv4, or IPv6 in RFC 5952 form without a zone. */
  readonly host: string;
  readonly port: number;
}

/**
 * Identifies a TCP connection. The core assigns even ids to outgoing connections, and the driver
 * assigns odd ids to accepted ones. Ids are never reused.
 */
export type StreamId = number;

/** A member's Serf status. `leaving` means that it announced a leave but is still running. */
export type MemberStatus = 'alive' | 'leaving' | 'left' | 'failed';

/** The protocol versions that a member supports, in wire order. */
export interface ProtocolVersions {
  readonly protocolMin: number;
  readonly protocolMax: number;
  readonly protocolCurrent: number;
  readonly delegateMin: number;
  readonly delegateMax: number;
  readonly delegateCurrent: number;
}

/** An immutable snapshot of a member's state. */
export interface Member {
  readonly name: string;
  readonly address: Address;
  readonly tags: ReadonlyMap<string, string>;
  readonly status: MemberStatus;
  readonly versions: ProtocolVersions;
  /** The member's last known SWIM incarnation number. */
  readonly incarnation: number;
}

/** Identifies a query by its Lamport time and random id. */
export interface QueryKey {
  readonly lamportTime: number;
  readonly id: number;
}

/** Which members a query is for. All conditions must hold. */
export interface QueryFilter {
  /** Selects members by name. Default: all members. */
  readonly names?: readonly string[];
  /**
   * Selects members whose tags match these unanchored regular expressions. A missing tag counts as
   * an empty string. Default: no tag filter.
   */
  readonly tags?: ReadonlyMap<string, string>;
}

/** An operation on the cluster's encryption keys; keys are 16, 24 or 32 bytes. */
export type KeyOperation =
  | { readonly kind: 'install' | 'use' | 'remove'; readonly key: Uint8Array }
  | { readonly kind: 'list' };

/** A command from the application. */
export type GossipCommand =
  /** Joins by a push/pull with each address. `ignoreOldEvents` skips earlier events. */
  | {
      readonly type: 'join';
      readonly request: number;
      readonly addresses: readonly Address[];
      readonly ignoreOldEvents?: boolean;
    }
  /** Leaves gracefully. After its `done`, the core emits nothing more and can be discarded. */
  | { readonly type: 'leave'; readonly request: number }
  /** Marks a failed member as left. With `prune`, also removes it from the member list. */
  | {
      readonly type: 'force-leave';
      readonly request: number;
      readonly name: string;
      readonly prune?: boolean;
    }
  /** Replaces this member's tags; encoded they take at most 512 bytes. */
  | { readonly type: 'set-tags'; readonly tags: ReadonlyMap<string, string> }
  /** Broadcasts an event. With `coalesce`, receivers may skip all but the newest of this name. */
  | {
      readonly type: 'user-event';
      readonly name: string;
      readonly payload: Uint8Array;
      readonly coalesce?: boolean;
    }
  /** Queries all members. Emits `query-ack` and `query-response` effects, then `done`. */
  | {
      readonly type: 'query';
      readonly request: number;
      readonly name: string;
      readonly payload: Uint8Array;
      readonly filter?: QueryFilter;
      readonly acknowledge?: boolean;
      /** How many other members relay each response: 0 … 5. */
      readonly relayFactor?: number;
      /** Default GossipInterval · 16 · ⌈log10(n + 1)⌉, as in Serf. */
      readonly timeoutMs?: number;
    }
  /** Cancels an outgoing query. Its `done` is emitted immediately. */
  | { readonly type: 'query-cancel'; readonly request: number }
  /** Responds to a `query` effect. Allowed once, before the query's deadline. */
  | { readonly type: 'respond'; readonly query: QueryKey; readonly payload: Uint8Array }
  /** Changes or lists the keys of all members, using Serf's internal queries. */
  | {
      readonly type: 'keys';
      readonly request: number;
      readonly operation: KeyOperation;
      readonly relayFactor?: number;
    }
  /**
   * Sends bytes to one Quorate member (see the `direct` effect). They go in a packet or, with
   * `reliable`, over TCP, where the limit is `streamBytesMax`.
   */
  | {
      readonly type: 'send-direct';
      readonly to: string;
      readonly payload: Uint8Array;
      readonly reliable?: boolean;
    }
  /** Sets the bytes that every later push/pull carries in addition to Serf's state. */
  | { readonly type: 'set-shared-state'; readonly payload: Uint8Array };

/** An input to the gossip core. */
export type GossipInput =
  | GossipCommand
  | { readonly type: 'wake' }
  /** The core keeps no reference to `bytes` after the call. */
  | { readonly type: 'packet'; readonly from: Address; readonly bytes: Uint8Array }
  /** A connection was accepted; `stream` is odd. */
  | { readonly type: 'stream-accepted'; readonly stream: StreamId; readonly from: Address }
  | { readonly type: 'stream-data'; readonly stream: StreamId; readonly bytes: Uint8Array }
  /** The connection ended, failed or could not be opened. No further input comes from it. */
  | {
      readonly type: 'stream-closed';
      readonly stream: StreamId;
      readonly error?: string;
      /** Whether it could not be opened. */
      readonly neverOpened?: boolean;
    }
  /** Responds to a `keyring` effect, if `savesKeys` is set. */
  | { readonly type: 'keyring-saved'; readonly change: number; readonly error: string | undefined };

/** Why a state exchange failed. */
export interface ExchangeFailure {
  /** The address is our own, nothing responded there, or what responded is unusable. */
  readonly kind: 'self' | 'silent' | 'rejected';
  readonly reason: string;
}

/** The result of a request. */
export type Outcome =
  | {
      readonly type: 'join';
      /** How many of the addresses were joined. */
      readonly joined: number;
      readonly failures: readonly (ExchangeFailure & { readonly address: Address })[];
    }
  | { readonly type: 'leave' /** Whether all was sent in time. */; readonly clean: boolean }
  | { readonly type: 'force-leave' /** Whether it was sent in time. */; readonly clean: boolean }
  | { readonly type: 'query'; readonly acks: number; readonly responses: number }
  | {
      readonly type: 'keys';
      /** The number of members expected to respond, that responded, and that reported an error. */
      readonly members: number;
      readonly responses: number;
      readonly errors: number;
      /** Errors and warnings by member name. */
      readonly messages: ReadonlyMap<string, string>;
      /** The number of members that have each key (base64) installed. */
      readonly keys: ReadonlyMap<string, number>;
      readonly primaryKeys: ReadonlyMap<string, number>;
    };

/** The type of a membership event. `reap` means removal from the member list. */
export type MemberChange = 'join' | 'leave' | 'failed' | 'update' | 'reap';

export type LogLevel = 'debug' | 'info' | 'warn' | 'error';

/** An action that the gossip core asks its driver to perform. */
export type GossipEffect =
  | { readonly type: 'send-packet'; readonly to: Address; readonly bytes: Uint8Array }
  /** Connect, then write `bytes`. Report `stream-closed` if `timeoutMs` expires. */
  | {
      readonly type: 'open-stream';
      readonly stream: StreamId;
      readonly to: Address;
      readonly bytes: Uint8Array;
      readonly timeoutMs: number;
    }
  | { readonly type: 'write-stream'; readonly stream: StreamId; readonly bytes: Uint8Array }
  /** Flush what was written, then close. No `stream-closed` is expected afterwards. */
  | { readonly type: 'close-stream'; readonly stream: StreamId }
  | { readonly type: 'member'; readonly change: MemberChange; readonly member: Member }
  | {
      readonly type: 'user-event';
      readonly lamportTime: number;
      readonly name: string;
      readonly payload: Uint8Array;
      readonly coalesce: boolean;
    }
  /** An incoming query. Reply with `respond` before `deadlineMs` (on the core's clock). */
  | {
      readonly type: 'query';
      readonly query: QueryKey;
      readonly name: string;
      readonly payload: Uint8Array;
      readonly from: string;
      readonly deadlineMs: number;
    }
  | { readonly type: 'query-ack'; readonly request: number; readonly from: string }
  | {
      readonly type: 'query-response';
      readonly request: number;
      readonly from: string;
      readonly payload: Uint8Array;
    }
  | { readonly type: 'done'; readonly request: number; readonly outcome: Outcome }
  /** The payload of another member's `send-direct` command. `from` is the source address. */
  | { readonly type: 'direct'; readonly from: Address; readonly payload: Uint8Array }
  /** The shared state of another member, from a push/pull in either direction. */
  | { readonly type: 'shared-state'; readonly payload: Uint8Array; readonly join: boolean }
  /** Persist these keys, primary first, for the next start. */
  | { readonly type: 'keyring'; readonly keys: readonly Uint8Array[]; readonly change: number }
  /** This member lost a name conflict by majority vote and must shut down. The core has stopped. */
  | { readonly type: 'shutdown'; readonly reason: string }
  | { readonly type: 'log'; readonly level: LogLevel; readonly message: string };

/**
 * Synchronous AES-GCM with 16-byte tags. The driver injects it because pure folders cannot import
 * platform modules.
 */
export interface GossipCipher {
  /** Returns 12 bytes from a cryptographic source, never used before with any key. */
  nonce(): Uint8Array;
  /** The ciphertext followed by its tag. `key` has 16, 24 or 32 bytes. */
  seal(key: Uint8Array, nonce: Uint8Array, plaintext: Uint8Array, aad: Uint8Array): Uint8Array;
  /** Returns the plaintext, or `undefined` if authentication fails. */
  open(
    key: Uint8Array,
    nonce: Uint8Array,
    sealed: Uint8Array,
    aad: Uint8Array,
  ): Uint8Array | undefined;
}

/** The options and dependencies of a gossip core. */
export interface GossipOptions {
  /** 1 … 128 characters, unique in the cluster. */
  readonly name: string;
  /** The numeric address at which other members reach this one, over both UDP and TCP. */
  readonly address: Address;
  readonly settings: GossipSettings;
  readonly random: Random;
  /** Evaluates the regular expressions in query filters. */
  readonly patterns: Patterns;
  /** The current time. */
  readonly nowMs: number;
  readonly tags?: ReadonlyMap<string, string>;
  /**
   * The minimum initial incarnation. Pass the larger of the last used incarnation + 1 (the core's
   * `incarnation`, persisted in the snapshot) and the Unix time in seconds. A member that restarts
   * without any state then still overrides what others remember about it (memberlist #311).
   */
  readonly incarnation?: number;
  /** The minimum Lamport times, from the previous run's snapshot. */
  readonly lamportTimes?: LamportTimes;
  /** Encryption keys, the primary first; absent or empty: no encryption. Needs `cipher`. */
  readonly keys?: readonly Uint8Array[];
  readonly cipher?: GossipCipher;
  /** Whether the driver responds to each `keyring` effect. Key queries then wait for that. */
  readonly savesKeys?: boolean;
  /** Whether to skip earlier events when the cluster reconnects to this member after a restart. */
  readonly ignoreOldEvents?: boolean;
}

/** Readings of Serf's three Lamport clocks. */
export interface LamportTimes {
  readonly member: number;
  readonly event: number;
  readonly query: number;
}

/** Gossip statistics. Counters start at 0 when the agent starts. */
export interface GossipStatistics {
  readonly members: number;
  readonly alive: number;
  readonly failed: number;
  readonly left: number;
  /** Lifeguard's local health score; 0 is healthy. */
  readonly healthScore: number;
  readonly memberQueue: number;
  readonly intentQueue: number;
  readonly queryQueue: number;
  readonly eventQueue: number;
  readonly lamportTimes: LamportTimes;
  readonly encrypted: boolean;
  /** Monotonic counters by name, including one for each reason to drop a message. */
  readonly counters: ReadonlyMap<string, number>;
}

/** A running member, as its driver sees it; `GossipCore` implements it. */
export interface GossipMachine {
  /** Processes one input at `nowMs` and returns the effects to perform, in order. */
  handle(input: GossipInput, nowMs: number): readonly GossipEffect[];
  /** When the next `wake` is due, or `Infinity` if none is. */
  readonly wakeAtMs: number;
  /** `left` follows a leave and `shutdown` follows that effect. Both states are final. */
  readonly state: 'running' | 'leaving' | 'left' | 'shutdown';
  readonly incarnation: number;
  readonly lamportTimes: LamportTimes;
  /** Returns all known members, including this one. */
  members(): readonly Member[];
  member(name: string): Member | undefined;
  /** Returns this member's coordinate, or the last one received from the named member. */
  coordinate(name?: string): Coordinate | undefined;
  /** Installed keys, the primary first. */
  keys(): readonly Uint8Array[];
  statistics(): GossipStatistics;
}
