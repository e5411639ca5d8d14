/**
 * The contract of a replicated state machine. It must be deterministic: the same commands in the
 * same order produce the same state and results on every member. It must not use I/O, clocks or
 * randomness; time comes with the command.
 *
 * For in-memory state, the engine writes snapshot files and replays the log after the latest one at
 * startup. For state that is {@link Machine.kept} in a store, it replays the log after the store's
 * position, and writes a snapshot only when another member needs one.
 */
import type { QuorateError } from '../../base/errors.ts';
import type { Features } from '../../base/features.ts';
import type { Done } from '../../ports/callbacks.ts';
import type { Position } from '../../raft/entry.ts';

export type { Position };

/** A command's log position and time, identical on every replica. */
export interface CommandContext {
  readonly index: number;
  /** The term of the leader that appended the command. */
  readonly term: number;
  /**
   * The wall-clock time, in Unix milliseconds, of the member that accepted the command. That clock
   * may be wrong, but the value is clamped so that it never decreases within a group. It is 0 until
   * a command carries a time.
   */
  readonly timeMs: number;
  /** The features active for this command. If absent, the rules of the first release apply. */
  readonly features?: Features;
  /** Whether the command belongs to a session, as all commands from remote clients do. */
  readonly hasSession?: boolean;
}

/** The outcome of a command: a result for the proposer, or an error with a code. */
export type Outcome =
  { readonly ok: true; readonly value: unknown } | { readonly ok: false; readonly error: Error };

/** Receives a snapshot's chunks in order, replacing the previous state. */
export interface MachineRestore {
  /** The machine may keep `bytes`. */
  chunk(bytes: Uint8Array): void;
  /** If present, it replaces `chunk`. It must not keep `bytes`, which the next chunk overwrites. */
  borrowedChunk?(bytes: Uint8Array): void;
  /** Called after the last chunk. Throws if the state is incomplete. */
  finish(): void;
  /**
   * Provides backpressure for state larger than memory. Called after each chunk; call `done` when
   * ready for the next one, or with the storage error.
   */
  drain?(done: Done): void;
}

/** Engine metadata that a machine's store persists atomically with its state. */
export interface KeptMark {
  /** The last entry whose effects the store holds; commands up to there are never applied again. */
  readonly position: Position;
  /** The engine's own state at that position: sessions, time, configuration. Opaque, at most a few MiB. */
  readonly state: Uint8Array;
}

/**
 * State that the machine persists in its own store. The machine buffers changes in memory and
 * writes them only when the engine calls {@link Kept.flush}, so the store always holds all changes
 * up to one log position and none after it.
 */
export interface Kept {
  /**
   * The metadata saved by the last synced flush, or undefined if the store holds no complete state.
   */
  mark(): KeptMark | undefined;
  /**
   * Writes and syncs everything applied before this call, atomically with `mark`. Call `done` once
   * {@link mark} returns the new mark, or with the storage error, which stops the member. Only one
   * flush runs at a time. Commands applied in the meantime belong to the next flush.
   * @param mayPause returns true while nothing waits for the flush, which may then run slowly
   */
  flush(mark: KeptMark, done: Done, mayPause?: () => boolean): void;
  /**
   * Does a slice of the work that a flush or snapshot would otherwise do at once, and returns
   * whether more is left. Commands are applied between calls, so it must outpace them.
   * @param isHurried false while requests keep the group busy, when the slice should be small
   */
  prepare?(isHurried?: boolean): boolean;
  /**
   * Resets the store and the machine to their state before the first command, and removes the mark.
   * Call `done` once that is durable, or with the storage error. Called only before the group
   * opens, when its state will be fetched from the other members. Without this method, the replica
   * cannot be repaired.
   */
  clear?(done: Done): void;
  /**
   * How much unflushed state is in memory, polled after each turn. At `much`, the engine flushes as
   * soon as it can. At `full`, it stops applying until a flush completes. Default: no pressure.
   */
  pressure?(): 'little' | 'much' | 'full';
}

/** Describes one field of a machine's state. */
export interface PartFacts {
  readonly name: string;
  /** The collection type, such as `map`, or `value` for a plain value. */
  readonly kind: string;
}

/** @internal The hash of one field of a machine's state. */
export interface FieldHash {
  readonly name: string;
  readonly hash: number;
  /** Whether the field has the value that it starts with, and is not known to have had another. */
  readonly isInitial: boolean;
  /** A collection has another hash on disk than in memory. */
  readonly isOnDisk: boolean;
}

/** The state machine metadata stored in a backup. */
export interface MachineFacts {
  /** The snapshot format: `typed`, `kv`, or a name chosen by the application. */
  readonly kind: string;
  /** The version of the state; 0 if it has none yet. */
  readonly version: number;
  /** The fields of the state, if the machine reports them. */
  readonly parts: readonly PartFacts[];
}

/**
 * A replicated state machine. It must be deterministic; the module comment has the full contract.
 */
export interface Machine {
  /**
   * Does a few milliseconds of preparation for a slow command that will be applied next. Returns
   * true to be called again before {@link Machine.apply}. Other work runs between calls, so it must
   * not change anything visible to reads, snapshots or hashes.
   */
  workAhead?(command: Uint8Array, position: Position): boolean;
  /**
   * A running count of the work that commands have done, in units of about 5 µs. The engine yields
   * to the event loop after 1,000 units. It need not be equal on all replicas. Default: only the
   * number and size of commands count.
   */
  readonly work?: number;
  /** Applies a command. Return a rejection as an outcome: throwing is a bug and halts the group. */
  apply(command: Uint8Array, context: CommandContext): Outcome;
  /**
   * Returns a point-in-time snapshot in chunks of at most 256 KiB. It must not block: chunks are
   * read lazily while later commands are applied. `return()` is called if the snapshot is
   * abandoned.
   */
  snapshot(): Iterator<Uint8Array, void>;
  /** Like `snapshot`, but each chunk may overwrite the previous one, which saves allocations. */
  borrowedSnapshot?(): Iterator<Uint8Array, void>;
  /**
   * Replaces the state. A {@link kept} machine has no durable log position (`mark()`) until the
   * flush after `finish`. If the process exits before then, the engine restores the same snapshot
   * again.
   */
  restore(): MachineRestore;
  /**
   * Returns a hash in 0 … 2^53 − 1 that is equal for equal states. It must be fast.
   * @param features the features active at the comparison; a new hash algorithm needs a feature
   */
  hash?(features?: Features): number;
  /** @internal Hashes that stay valid across releases, so that they can be logged and compared on replay. */
  fieldHashes?(): readonly FieldHash[];
  /** @internal Like `hash`, but without the fields that no command has written. */
  writtenHash?(): number;
  /**
   * Describes the snapshot format for backups. The default kind, `custom`, can be restored into any
   * other `custom` machine.
   */
  facts?(): MachineFacts;
  /** Throws if the machine cannot restore such a state. Called before any data arrives. */
  check?(fields: MachineFacts): void;
  /**
   * Validates a remote client's command before it is appended, and returns an error if the machine
   * does not know it. Commands from members are not checked.
   */
  refusal?(command: Uint8Array): QuorateError | undefined;
  /**
   * Requests prompt log compaction up to this index, however short the log is, because a later
   * program may not understand those entries. 0 or undefined requests nothing.
   */
  readonly outdatedUpTo?: number;
  /** @internal Whether a command only records that time has passed, so a backup may defer it. */
  onlyKeepsTime?(command: Uint8Array): boolean;
  /**
   * @internal Changes whenever data may have left the state, and never while the machine is idle. Without
   * it, a backup assumes that every command deletes something.
   */
  deletionMark?(): string;
  /** Called after the log was compacted up to and including this index. */
  compacted?(index: number): void;
  /**
   * Set if the state is persisted in a store, which must be open when the engine gets the machine.
   */
  readonly kept?: Kept;
  /**
   * Encodes an outcome deterministically, to cache it in a session or send it to a remote client.
   * The default codec supports JSON values plus bigint, bytes and undefined at any depth, and
   * preserves an error's code, message and details.
   */
  encodeOutcome?(outcome: Outcome): Uint8Array;
  decodeOutcome?(bytes: Uint8Array): Outcome;
  /** @internal What a session keeps for a command's encoded outcome. Default: just that. */
  answerToKeep?(command: Uint8Array, outcome: Uint8Array, context: CommandContext): Uint8Array;
  /** @internal The outcome for a retry, or the command's name if another command has used its idempotency key. */
  repeat?(command: Uint8Array, answer: Uint8Array): Outcome | string;
  /**
   * Handles a remote client's query and must not modify the state. Called once a linearizable read
   * is safe, or immediately for a local read.
   */
  query?(request: Uint8Array): Outcome;
}
