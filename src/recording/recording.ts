/**
 * The recording format: a self-contained JSON sequence of cluster events, written by both the
 * simulator and the laboratory.
 */

/** The form that this release writes. A player refuses later ones by name. */
export const recordingVersion = 1;

export interface Recording {
  readonly format: 'quorate-recording';
  readonly version: typeof recordingVersion;
  readonly source: 'simulator' | 'laboratory' | 'members';
  /** What it is of, in a line: `Seed 2 breaks "check"`. */
  readonly title: string;
  /** The command that makes it again, where there is one. */
  readonly repeat?: string;
  /** In order of time; facts of one moment in the order in which they happened. */
  readonly events: readonly Recorded[];
  /** Facts that were left out at the beginning, because there were too many. */
  readonly omitted?: number;
}

/** A fact, and when it was: in milliseconds since the recording began. */
export type Recorded = Fact & { readonly atMs: number };

/** Members are told by name throughout. */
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

/** A member's process. The first of a member makes it known. */
export interface ProcessFact {
  readonly type: 'process';
  readonly member: string;
  /** `wiped` is down with an empty disk; `removed` never comes back. */
  readonly state: 'running' | 'paused' | 'down' | 'wiped' | 'removed';
}

/** How a member's replica stands; only what has changed is given. */
export interface ReplicaFact {
  readonly type: 'replica';
  readonly member: string;
  readonly role?: 'follower' | 'pre-candidate' | 'candidate' | 'leader' | 'learner';
  readonly term?: number;
  /** Whom it voted for in this term; null for nobody. */
  readonly vote?: string | null;
  readonly leader?: string | null;
  readonly commit?: number;
  readonly applied?: number;
  readonly voters?: readonly string[];
  readonly learners?: readonly string[];
}

/** Entries that a member has appended: all from `from` on are these now. */
export interface EntriesFact {
  readonly type: 'entries';
  readonly member: string;
  readonly from: number;
  /** Term and, in a few words, content; empty where there is no command of a user in it. */
  readonly entries: readonly { readonly term: number; readonly text: string }[];
}

/** A message on its way. `sent` begins it; `arrived` or `lost` ends it. */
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
      /** What it says, in a line. */
      readonly text: string;
    }
  | { readonly type: 'arrived' | 'lost'; readonly message: number };

/** A command has taken effect on a member. */
export interface AppliedFact {
  readonly type: 'applied';
  readonly member: string;
  readonly index: number;
  /** As its caller would write it. */
  readonly command: string;
  readonly answer: string;
  /** The machine's state after it. */
  readonly state?: string;
}

/** Something was done to the way from one member to another. */
export interface LinkFact {
  readonly type: 'link';
  readonly from: string;
  readonly to: string;
  readonly state: 'whole' | 'slow' | 'cut';
}

/**
 * The network has parted: members of different sides do not reach each other, whatever their links
 * are. Who is on no side is on one with the others that are on none; no sides: it is whole again.
 */
export interface SplitFact {
  readonly type: 'split';
  readonly sides: readonly (readonly string[])[];
}

/** A line of the story; `violation` is what the run was about. */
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

/** Gossip: a member has heard a value, or what it holds of another member has changed. */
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
