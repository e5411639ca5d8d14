/**
 * The recording format: a self-contained JSON sequence of cluster events, written by both the
 * simulator and the laboratory.
 */

/** The format version that this release writes. Later ones are rejected with `format-too-new`. */
export const recordingVersion = 1;

export interface Recording {
  readonly format: 'quorate-recording';
  readonly version: typeof recordingVersion;
  readonly source: 'simulator' | 'laboratory' | 'members';
  /** A one-line summary, such as `Seed 2 breaks "check"`. */
  readonly title: string;
  /** The command that reproduces the run, if any. */
  readonly repeat?: string;
  /** In chronological order; simultaneous events are in execution order. */
  readonly events: readonly Recorded[];
  /** The number of events dropped from the start to stay within the size limit. */
  readonly omitted?: number;
}

/** An event and its time, in milliseconds since the recording began. */
export type Recorded = Fact & { readonly atMs: number };

/** An event. Members are always identified by name. */
export type Fact =
  | ProcessFact
  | ReplicaFact
  | EntriesFact
  | MessageFact
  | AppliedFact
  | LinkFact
  | SplitFact
  | SaidFact
  | RumourFact;

/** A change of a member's process state. The first such event adds the member to the recording. */
export interface ProcessFact {
  readonly type: 'process';
  readonly member: string;
  /** `wiped` is down with an empty disk; `removed` never comes back. */
  readonly state: 'running' | 'paused' | 'down' | 'wiped' | 'removed';
}

/** A change to a replica's state. Only changed fields are present. */
export interface ReplicaFact {
  readonly type: 'replica';
  readonly member: string;
  readonly role?: 'follower' | 'pre-candidate' | 'candidate' | 'leader' | 'learner';
  readonly term?: number;
  /** Its vote in this term, or null if it has not voted. */
  readonly vote?: string | null;
  readonly leader?: string | null;
  readonly commit?: number;
  readonly applied?: number;
  readonly voters?: readonly string[];
  readonly learners?: readonly string[];
}

/** Entries that a member appended. They replace its log from index `from` on. */
export interface EntriesFact {
  readonly type: 'entries';
  readonly member: string;
  readonly from: number;
  /** Each entry's term and a short description, which is empty for internal entries. */
  readonly entries: readonly { readonly term: number; readonly text: string }[];
}

/** A message's lifecycle: `sent`, then `arrived` or `lost`. */
export type MessageFact =
  | {
      readonly type: 'sent';
      /** Unique in the recording. */
      readonly message: number;
      readonly from: string;
      readonly to: string;
      readonly kind:
        | 'vote'
        | 'vote-answer'
        | 'append'
        | 'append-answer'
        | 'heartbeat'
        | 'snapshot'
        | 'other';
      /** A one-line description. */
      readonly text: string;
    }
  | { readonly type: 'arrived' | 'lost'; readonly message: number };

/** A command has taken effect on a member. */
export interface AppliedFact {
  readonly type: 'applied';
  readonly member: string;
  readonly index: number;
  /** The command, formatted as a function call. */
  readonly command: string;
  readonly answer: string;
  /** The machine's state after the command. */
  readonly state?: string;
}

/** A change to a one-way link. */
export interface LinkFact {
  readonly type: 'link';
  readonly from: string;
  readonly to: string;
  readonly state: 'whole' | 'slow' | 'cut';
}

/**
 * A network partition: members on different sides cannot reach each other, regardless of their
 * links. Unlisted members form one more side. An empty list heals the partition.
 */
export interface SplitFact {
  readonly type: 'split';
  readonly sides: readonly (readonly string[])[];
}

/** A timeline entry. `violation` marks the failure that the run found. */
export interface SaidFact {
  readonly type: 'said';
  readonly kind:
    | 'fault'
    | 'heal'
    | 'start'
    | 'end'
    | 'leader'
    | 'membership'
    | 'phase'
    | 'client'
    | 'violation';
  readonly member?: string;
  readonly text: string;
}

/** Gossip: a member received a value, or its view of another member changed. */
export type RumourFact =
  | {
      readonly type: 'heard';
      readonly member: string;
      readonly from?: string;
      readonly value: string;
    }
  | {
      readonly type: 'believes';
      readonly member: string;
      readonly of: string;
      readonly state: 'alive' | 'suspect' | 'failed' | 'left';
    };
