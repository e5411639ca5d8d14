/**
 * The console's API: JSON over `POST api/NAME`. A visible page repeats its reads every second.
 *
 * Keys and values are base64, and 64-bit ids are decimal strings.
 */
import type { ManagedStatus } from '../member/cluster/manager.ts';

export type { ManagedStatus };

/** Bytes in base64. */
export type Base64 = string;

/** The access level of a console user. */
export type Rights = 'none' | 'read' | 'write';

/** The maximum number of keys or entries in one response. */
export const itemsMax = 200;
/** The page size of the tables of locks, leases, jobs, users and roles. */
export const rowsMax = 50;
/** The interval between the reloads of a page. */
export const updateEveryMs = 1_000;
/** The content type of the page's calls. Each release has its own, and rejects the others before it could misread a call. */
export const callType = 'application/vnd.quorate.console-3+json';
export const wrongCallType = 'the content type must be application/json';
/** Not `authorization`, which a proxy or the application may need for its own login. */
export const sessionHeader = 'x-quorate-session';
/** Longer values are truncated unless the full value is requested. */
export const shownBytesMax = 64 * 1024;

/** Upper bounds of the {@link Counts.latency} buckets. The last bucket is unbounded. */
export const latencyBoundsMs: readonly number[] = Array.from(
  { length: 16 },
  (_, at) => 2 ** at / 4,
);

/** Describes the serving member and the user's access. */
export interface Session {
  readonly cluster: string;
  readonly member: string;
  readonly version: string;
  /** False for a connected or in-memory store, whose console has no members, leases or users. */
  readonly hasMember: boolean;
  /** Whether this member serves a key-value store, in addition to any application groups. */
  readonly hasStore: boolean;
  /** Whether this member has typed state machines. */
  readonly hasMachines: boolean;
  /** Whether authentication is enabled. */
  readonly accessControl: boolean;
  readonly rights: Rights;
  /** The logged-in user and the permissions of their roles. `everything` is true for root. */
  readonly user?: {
    readonly name: string;
    readonly everything: boolean;
    readonly permissions: readonly KeyPermission[];
  };
}

/** A permission on a key range. `end` works like etcd's `range_end`. */
export interface KeyPermission {
  readonly type: 'read' | 'write' | 'read-write';
  readonly key: Base64;
  readonly end: Base64;
}

/** One page of a listing. */
export interface Paged<Item> {
  readonly items: readonly Item[];
  /** The cursor of the next page; absent on the last. */
  readonly next?: string | undefined;
  /** The number of items on all pages, if it is known. */
  readonly total?: number | undefined;
  /** Present if counting all would cost too much. */
  readonly totalIs?: 'at-least' | 'at-most' | undefined;
}

/** The first items of a list. */
export interface Listed<Item> {
  readonly items: readonly Item[];
  readonly total: number;
  readonly totalIs?: 'at-least' | undefined;
}

/** A row of the key tree: a key, or a folder of keys that share a prefix up to the separator. */
export type TreeNode =
  | {
      readonly kind: 'key';
      readonly key: Base64;
      readonly modRevision: number;
      readonly lease: boolean;
    }
  | { readonly kind: 'folder'; readonly key: Base64; readonly keys: number };

/** One page of a level of the key tree. */
export interface TreeLevel {
  readonly nodes: readonly TreeNode[];
  /** The number of keys from the start of this page on, including those in folders. */
  readonly keys: number;
  /** The cursor of the next page; absent on the last. */
  readonly next?: Base64;
}

/** A key at some revision. */
export interface KeyState {
  readonly key: Base64;
  /** Truncated to at most {@link shownBytesMax}, unless the full value was requested. */
  readonly value: Base64;
  readonly valueBytes: number;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  /** `0` for none. */
  readonly lease: string;
}

/** A key after a change. For a deletion, only the key and revision are meaningful. */
export interface KeyChange extends KeyState {
  readonly deleted: boolean;
}

/** The changes of a key, newest first. */
export interface KeyHistory {
  readonly changes: readonly KeyChange[];
  /** Pass as `before` to get the next page; absent on the last. */
  readonly next?: number;
  /** Whether earlier changes were compacted away. */
  readonly compacted: boolean;
}

/** The result of a compare-and-swap edit. */
export type EditResult =
  | { readonly done: true; readonly revision: number }
  /** A conflict. `now` is the key's current state, absent if it does not exist. */
  | { readonly done: false; readonly now?: KeyState };

/** A lease and its remaining TTL. */
export interface LeaseState {
  readonly id: string;
  readonly secondsLeft: number;
  readonly secondsGranted: number;
  readonly keys: Listed<Base64>;
  /** Changes with its keys. `revoke` takes it as `seen`. */
  readonly stamp: string;
}

/** A client that holds or waits for a lock or an election. */
export interface Holder {
  readonly key: Base64;
  /** Its first bytes. */
  readonly value: Base64;
  readonly valueBytes: number;
  readonly lease: string;
  /** The fencing token. */
  readonly createRevision: number;
}

/** A lock or an election. */
export interface Lock {
  readonly name: Base64;
  readonly holders: Listed<Holder>;
  /** In queue order. */
  readonly waiting: Listed<Holder>;
  /** Some keys state no permits, as those of release 0.8, so `waiting` may include holders. */
  readonly isUncertain: boolean;
  /** How many may hold it at once, as its oldest holder states. */
  readonly permits: number;
}

/** A scheduled job of `quorate/store`. Times are ISO 8601 strings. */
export interface ScheduledJob {
  readonly name: string;
  readonly cron: string;
  readonly timeZone: string;
  readonly running?: { readonly time: string; readonly by: string };
  readonly last?: { readonly endedAt: string; readonly by: string; readonly error?: string };
  /** The instances that schedule it. The holder runs it. Absent if the user may not read them. */
  readonly lock?: Lock | undefined;
  /** The next run; absent if there is none. */
  readonly next?: string;
}

/** A job's retained runs, newest first. */
export interface JobHistory {
  readonly runs: readonly {
    readonly time: string;
    readonly startedAt: string;
    readonly endedAt: string;
    readonly by: string;
    readonly attempts: number;
    readonly manual?: true;
    readonly error?: string;
    readonly stack?: string;
  }[];
  /** Whether a manual run is waiting to start. */
  readonly requested: boolean;
  readonly running?: ScheduledJob['running'];
}

/** A typed state machine. Keys and values are JSON, in the format of an export. */
export interface MachineState {
  readonly group: string;
  readonly version: number;
  readonly parts: readonly {
    readonly name: string;
    readonly kind: 'map' | 'ordered-map' | 'set' | 'list' | 'cell' | 'plain';
    readonly size: number;
  }[];
  /** Recent commands, newest first. */
  readonly commands: readonly MachineCommand[];
}

/** A command and the changes that it made. */
export interface MachineCommand {
  readonly index: number;
  readonly timeMs: number;
  readonly command: string;
  readonly omittedChanges: number;
  readonly changes: readonly (MachineEntry & {
    readonly part: string;
    readonly removed: boolean;
  })[];
}

/** An entry of a state field. Lists and cells have no keys, and sets have no values. */
export interface MachineEntry {
  readonly key?: string;
  readonly value?: string;
}

/** One page of a state field's entries, or the whole entries that a typed `key` finds. */
export interface MachinePart {
  readonly entries: readonly MachineEntry[];
  /** The cursor of the next page; absent on the last. */
  readonly next?: Base64;
}

/** A user. Changes take `stamp` as `seen`. */
export interface UserState {
  readonly name: string;
  readonly roles: readonly string[];
  readonly stamp: string;
}

/** A role. Changes take `stamp` as `seen`. */
export interface RoleState {
  readonly name: string;
  readonly permissions: readonly KeyPermission[];
  readonly stamp: string;
}

/** A member, as seen by the member that serves the console. */
export interface MemberState {
  /** The etcd member id; empty if there is no store. */
  readonly id: string;
  /** The internal member id; 0 if the member was added but has not joined yet. */
  readonly number: number;
  readonly name: string;
  readonly role: 'voter' | 'learner' | 'joining' | 'announced';
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
}

/** A member's connection to a peer. */
export interface LinkState {
  readonly to: number;
  readonly connected: boolean;
  readonly roundTripMs?: number;
}

/** The state of a group's replica on one member. */
export interface GroupState {
  readonly name: string;
  readonly role: 'leader' | 'follower' | 'candidate' | 'pre-candidate';
  readonly leader: number;
  readonly term: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  /** The replica has diverged from the others and serves no requests. */
  readonly quarantined: boolean;
}

/** Cumulative counters since the member started. The web console derives rates from them. */
export interface Counts {
  readonly writes: number;
  readonly reads: number;
  readonly failed: number;
  readonly slow: number;
  readonly syncs: number;
  /** A histogram: the number of requests in each bucket of {@link latencyBoundsMs}. */
  readonly latency: readonly number[];
}

/** A leader change, membership change or logged problem. */
export interface TimelineEvent {
  readonly atMs: number;
  readonly kind: 'leader' | 'members' | 'warning' | 'error';
  readonly text: string;
  /** The structured log fields of the event's latest occurrence. */
  readonly facts: Readonly<Record<string, string | number | boolean>>;
  /** The number of occurrences in quick succession that were merged into this event. */
  readonly times: number;
}

/** A member's own status report. */
export interface MemberReport {
  readonly number: number;
  readonly version: string;
  readonly upMs: number;
  readonly groups: readonly GroupState[];
  readonly links: readonly LinkState[];
  readonly counts: Counts;
  readonly store?: StoreState;
  /** Recent events, oldest first. */
  readonly events: readonly TimelineEvent[];
}

/** Statistics of the key-value store on one member. */
export interface StoreState {
  readonly revision: number;
  readonly compactRevision: number;
  readonly keys: number;
  readonly leases: number;
  readonly watches: number;
  readonly diskBytes: number;
  readonly usedBytes: number;
  /** 0 if there is no quota. */
  readonly quotaBytes: number;
}

/** The result of `api/live`: the cluster as the serving member sees it. */
export interface Update {
  readonly atMs: number;
  /** The internal id of the member that serves the console; 0 on a client. */
  readonly self: number;
  readonly members: readonly MemberState[];
  readonly reports: readonly MemberReport[];
  readonly alarms: readonly { readonly member: string; readonly alarm: 'no-space' | 'corrupt' }[];
  /** Absent unless the cluster manages its own membership. `unknown` if no leader reports it. */
  readonly managed?: ManagedStatus | 'unknown';
}

/** An error response, with a `QuorateError` code or a console-specific one. */
export interface Failure {
  readonly code: string;
  readonly message: string;
  /** Absent if the call was refused, and has changed nothing. */
  readonly maybeApplied?: boolean;
}

export type { SpaceUsage } from '../kv/space/usage.ts';
export type { StoredMachine } from '../store/machines/stored.ts';
