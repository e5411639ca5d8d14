/**
 * The console's API: JSON over `POST api/NAME`. `api/live` streams at most one event per second.
 *
 * Keys and values are base64, and 64-bit ids are decimal strings.
 */

/** Bytes in base64. */
export type Base64 = string;

/** The access level of a console user. */
export type Rights = 'none' | 'read' | 'write';

/** The most keys, leases or changes that one answer holds. */
export const itemsMax = 200;
/** The least time between two updates of a viewer. */
export const updateEveryMs = 1_000;
/** Longer values are shown in part, until all of one is asked for. */
export const shownBytesMax = 64 * 1024;
/** Ranges that one viewer watches. */
export const watchesMax = 20;

/** Upper bounds of {@link Counts.latency}, but for the last number, which is for all beyond. */
export const latencyBoundsMs: readonly number[] = Array.from(
  { length: 16 },
  (_, at) => 2 ** at / 4,
);

/** Who is asked, and what the asker may do. */
export interface Session {
  readonly cluster: string;
  readonly member: string;
  readonly version: string;
  /** Whether this member serves a key-value store beside the groups of an application. */
  readonly hasStore: boolean;
  /** Whether there are typed machines to look at. */
  readonly hasMachines: boolean;
  /** Whether the store asks who one is. */
  readonly accessControl: boolean;
  readonly rights: Rights;
  /** Who is logged in, with what the roles allow; `everything` for root. */
  readonly user?: {
    readonly name: string;
    readonly everything: boolean;
    readonly permissions: readonly KeyPermission[];
  };
}

/** A range of keys, and what may be done with it. `end` as in etcd's ranges. */
export interface KeyPermission {
  readonly type: 'read' | 'write' | 'read-write';
  readonly key: Base64;
  readonly end: Base64;
}

/** One line of the tree of keys: a key, or all that begin alike up to the separator. */
export type TreeNode =
  | {
      readonly kind: 'key';
      readonly key: Base64;
      readonly modRevision: number;
      readonly lease: boolean;
    }
  | { readonly kind: 'folder'; readonly key: Base64; readonly keys: number };

/** A level of the tree, or as much of it as one answer holds. */
export interface TreeLevel {
  readonly nodes: readonly TreeNode[];
  /** All keys from where this level was begun, however deep. */
  readonly keys: number;
  /** Where to go on; absent at the end. */
  readonly next?: Base64;
}

/** A key at some revision. */
export interface KeyState {
  readonly key: Base64;
  /** Cut at {@link shownBytesMax}, unless all of it was asked for. */
  readonly value: Base64;
  readonly valueBytes: number;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  /** `0` for none. */
  readonly lease: string;
}

/** What a key became; for a deletion only the revision counts. */
export interface KeyChange extends KeyState {
  readonly deleted: boolean;
}

/** The changes of a key, the latest first. */
export interface KeyHistory {
  readonly changes: readonly KeyChange[];
  /** Ask for those before this revision; absent at the end. */
  readonly next?: number;
  /** Whether earlier ones were compacted away. */
  readonly compacted: boolean;
}

/** What became of an edit that must not overwrite what came between. */
export type EditResult =
  | { readonly done: true; readonly revision: number }
  /** The key as it is instead; absent if it is gone. */
  | { readonly done: false; readonly now?: KeyState };

/** A lease, with the time that it has left. */
export interface LeaseState {
  readonly id: string;
  readonly secondsLeft: number;
  readonly secondsGranted: number;
  readonly keys: readonly Base64[];
}

/** Somebody who holds a lock or an election, or waits for it. */
export interface Holder {
  readonly key: Base64;
  readonly value: Base64;
  readonly lease: string;
  /** The fencing token. */
  readonly createRevision: number;
  readonly secondsLeft: number;
}

/** A lock or an election. */
export interface Lock {
  readonly name: Base64;
  readonly holder: Holder;
  /** In the order in which they will have it. */
  readonly waiting: readonly Holder[];
}

/** The first {@link itemsMax} of `total`. */
export interface Listed<Item> {
  readonly items: readonly Item[];
  readonly total: number;
}

/** Leases, and the locks that are held through those. */
export interface Leases extends Listed<LeaseState> {
  readonly locks: readonly Lock[];
}

/** A job that `quorate/store` runs at set times. Times are ISO texts. */
export interface ScheduledJob {
  readonly name: string;
  readonly cron: string;
  readonly timeZone: string;
  readonly running?: { readonly time: string; readonly by: string };
  readonly last?: { readonly endedAt: string; readonly by: string; readonly error?: string };
  /** Absent if there is none. */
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
  }[];
  /** Whether a manual run is waiting to start. */
  readonly requested: boolean;
}

/** A typed machine. Keys and values are JSON, as exports have them. */
export interface MachineState {
  readonly group: string;
  readonly version: number;
  readonly parts: readonly {
    readonly name: string;
    readonly kind: 'map' | 'ordered-map' | 'set' | 'list' | 'cell' | 'plain';
    readonly size: number;
  }[];
  /** The latest, newest first. */
  readonly commands: readonly MachineCommand[];
}

/** What a command has changed. */
export interface MachineCommand {
  readonly index: number;
  readonly timeMs: number;
  readonly command: string;
  readonly changes: readonly (MachineEntry & {
    readonly part: string;
    readonly removed: boolean;
  })[];
}

/** Absent where a part has no keys, or no values. */
export interface MachineEntry {
  readonly key?: string;
  readonly value?: string;
}

/** A part of a machine's state, or as much of it as one answer holds. */
export interface MachinePart {
  readonly entries: readonly MachineEntry[];
  /** Where to go on; absent at the end. */
  readonly next?: Base64;
}

/** Users with their roles, and roles with their permissions. */
export interface AccessRules {
  readonly enabled: boolean;
  readonly users: readonly { readonly name: string; readonly roles: readonly string[] }[];
  readonly roles: readonly {
    readonly name: string;
    readonly permissions: readonly KeyPermission[];
  }[];
}

/** A member, as the one that is asked knows it. */
export interface MemberState {
  /** As etcd's clients name it; empty where there is no store. */
  readonly id: string;
  /** As members name each other; 0 for one that was announced and has not come yet. */
  readonly number: number;
  readonly name: string;
  readonly role: 'voter' | 'learner' | 'joining' | 'announced';
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
}

/** A member's way to another. */
export interface LinkState {
  readonly to: number;
  readonly connected: boolean;
  readonly roundTripMs?: number;
}

/** A group, as one member has it. */
export interface GroupState {
  readonly name: string;
  readonly role: 'leader' | 'follower' | 'candidate' | 'pre-candidate';
  readonly leader: number;
  readonly term: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  /** Its state differs from the others': it answers nothing. */
  readonly quarantined: boolean;
}

/** Since the start of the member; the page works out what happened in between. */
export interface Counts {
  readonly writes: number;
  readonly reads: number;
  readonly failed: number;
  readonly slow: number;
  readonly syncs: number;
  /** How many requests took how long: within each of the bounds. */
  readonly latency: readonly number[];
}

/** Something worth knowing later. */
export interface TimelineEvent {
  readonly atMs: number;
  readonly kind: 'leader' | 'members' | 'warning' | 'error';
  readonly text: string;
  /** Of the last time. */
  readonly facts: Readonly<Record<string, string | number | boolean>>;
  /** How often it came, in short order. */
  readonly times: number;
}

/** What a member says of itself. */
export interface MemberReport {
  readonly number: number;
  readonly version: string;
  readonly upMs: number;
  readonly groups: readonly GroupState[];
  readonly links: readonly LinkState[];
  readonly counts: Counts;
  readonly store?: StoreState;
  /** The latest, oldest first. */
  readonly events: readonly TimelineEvent[];
}

/** The key-value store, as one member has it. */
export interface StoreState {
  readonly revision: number;
  readonly compactRevision: number;
  readonly keys: number;
  readonly leases: number;
  readonly watches: number;
  readonly diskBytes: number;
  readonly usedBytes: number;
  /** 0: none. */
  readonly quotaBytes: number;
}

/** One event of the stream. */
export interface Update {
  readonly atMs: number;
  /** The member that is asked. */
  readonly self: number;
  readonly members: readonly MemberState[];
  readonly reports: readonly MemberReport[];
  readonly alarms: readonly { readonly member: string; readonly alarm: 'no-space' | 'corrupt' }[];
  /** Changes of the keys that are watched, since the last update. */
  readonly changes?: WatchedChanges;
}

/** What a watch has seen; the latest changes where there are more than one update holds. */
export interface WatchedChanges {
  readonly changes: readonly KeyChange[];
  readonly skipped: number;
  /** Why the watch has ended. */
  readonly ended?: string;
}

/** What a viewer wants beside the overview. */
export interface LiveRequest {
  /** Keys to watch, as ranges of etcd's: `end` empty for the one key. */
  readonly watch?: readonly { readonly key: Base64; readonly end: Base64 }[];
}

/** What goes wrong: a code of `QuorateError`s, or one of the console's own. */
export interface Failure {
  readonly code: string;
  readonly message: string;
}
