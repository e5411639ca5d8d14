/**
 * One replica of a typed machine, which the engine drives.
 *
 * The active version is replicated state. The first command activates the oldest version that has
 * that command. After that, only an `activate` entry raises it, and every replica migrates at that
 * entry. A replica that lacks the active version stops with `machine-too-old`. Members announce
 * their versions before activation only to avoid such stops; `TypedGroup` handles both steps.
 */

import { assert } from '../base/assert.ts';
import { hasBehaviour } from '../base/behaviours.ts';
import { QuorateError } from '../base/errors.ts';
import { noFeatures } from '../base/features.ts';
import { withAdditions } from '../base/prototypes.ts';
import type { WarningLogger } from '../base/warnings.ts';
import type {
  CommandContext,
  FieldHash,
  Machine,
  MachineFacts,
  MachineRestore,
  Outcome,
} from '../engine/group/machine.ts';
import type { OrderedStore } from '../ports/store.ts';
import { LayeredStore } from '../storage/layered-store.ts';
import { isThenable, ownValue, refusalFrom } from './answer.ts';
import { encodeCommand, encodeQuery, unknown } from './call-wire.ts';
import { ChangeHistory } from './change-history.ts';
import { withCommandGlobals } from './command-globals.ts';
import { decodeEntry, type TypedEntry } from './command-wire.ts';
import { CommandScope } from './context.ts';
import { Journal } from './journal.ts';
import { answerOfCall, repeatedAnswer } from './kept-answer.ts';
import { type CommandCheck, foreignCommand, versionRefusal } from './known-commands.ts';
import { checkFacts, knownVersion } from './known-versions.ts';
import { forgetLocalFailure, throwLocalFailure } from './local-failure.ts';
import {
  restoreFrames,
  type SnapshotFrame,
  type SnapshotHead,
  snapshotChunks,
} from './machine-snapshot.ts';
import { type MigrationTarget, migrated } from './migration.ts';
import { decodeOutcome, encodeOutcome } from './outcome-wire.ts';
import { partsOf } from './part-metadata.ts';
import { commandSkipper } from './removed-commands.ts';
import type { DefinitionFacts, StateShape } from './shape.ts';
import { MachineState } from './state.ts';
import { StoredState } from './stored-state.ts';
import { addHash, entryHash, textHash } from './value-hash.ts';
import { decodeValue } from './value-reader.ts';
import { VersionRecord } from './version-record.ts';

/** Options of `definition.create()`. */
export interface TypedMachineOptions {
  /**
   * The group's name. It seeds the random numbers, so it must match on all replicas. Default:
   * empty.
   */
  readonly name?: string;
  /** An open, dedicated store for the state of an `onDisk` definition. Default: none. */
  readonly store?: OrderedStore;
  /** Receives warnings about migrations and skipped commands. Default: process warnings. */
  readonly logger?: WarningLogger;
  /**
   * Whether release 0.1 may have written the start of the log. Default: assumes that it did not.
   */
  readonly isLegacy?: () => boolean;
}

type TypedCommand = TypedEntry & { readonly type: 'command' };
type MachineTypes<Shape extends StateShape, Commands, Queries, Schemas> = {
  readonly state: Shape;
  readonly commands: Commands;
  readonly queries: Queries;
  readonly inputs: Schemas;
};

/** The state machine of one replica, created by `definition.create()`. */
export class TypedMachine<
  out Shape extends StateShape = StateShape,
  out Commands = unknown,
  out Queries = unknown,
  out Schemas = unknown,
> implements Machine
{
  /** Carries the command and query types. It does not exist at run time. */
  declare readonly types: MachineTypes<Shape, Commands, Queries, Schemas>;
  readonly definition: DefinitionFacts;
  readonly history: ChangeHistory;
  readonly #seed: number;
  readonly #journal = new Journal();
  readonly #versions = new VersionRecord();
  readonly #skipsCommand: (command: string) => boolean;
  #state: MachineState;
  #lastIndex = 0;
  /** Used by the engine if the state is stored on disk. */
  readonly kept?: StoredState;

  /** @internal Set by the group, to reject commands that other members lack. */
  gate: CommandCheck | undefined;
  /** @internal Set by the simulator, which reports the line that reads the real clock. */
  isSimulated = false;

  /** Use {@link MachineDefinition.create}. */
  constructor(
    definition: DefinitionFacts,
    { name = '', store, logger, isLegacy }: TypedMachineOptions,
  ) {
    this.#skipsCommand = commandSkipper(name, logger, isLegacy);
    this.definition = definition;
    this.history = new ChangeHistory(definition.changesKeptMax);
    this.#seed = textHash(name);
    assert(
      definition.onDisk === (store !== undefined),
      'a store must be given exactly when the state is on disk',
    );
    if (store !== undefined) {
      const metadata = () => ({ ...this.#head(), ...this.#state.facts() });
      this.kept = new StoredState(new LayeredStore(store), metadata, () => this.#empty());
    }
    const metadata = this.kept?.read();
    this.#state = this.#open(metadata);
    if (metadata !== undefined) this.#state.setFacts(metadata);
    this.history.restart(this.#lastIndex);
  }

  /** The version that all replicas run; 0 before the first command. */
  get activeVersion(): number {
    return this.#versions.active;
  }

  /** The error from the last failed attempt to activate the next version. */
  get failedMigration(): Error | undefined {
    return this.#versions.failure;
  }

  /** The log index up to which a replay needs the previous version's definition, or 0. */
  get outdatedUpTo(): number {
    return this.#versions.raisedAt;
  }

  compacted(index: number): void {
    this.#versions.compacted(index);
  }

  /**
   * Dry-runs the migration to a later version on the current state, then rolls it back.
   * @returns the error, if any; also available as {@link failedMigration}
   */
  tryVersion(target: MigrationTarget, isStrict = true): Error | undefined {
    this.#journal.begin();
    try {
      this.#migrated(target, isStrict).keepPlain();
      this.#versions.failure = undefined;
    } catch (error) {
      this.#versions.failure = error as Error;
    } finally {
      this.#rollBack();
    }
    return this.#versions.failure;
  }

  /** The index of the last entry applied to this machine. */
  get lastIndex(): number {
    return this.#lastIndex;
  }

  /** A read-only view of this replica's state. */
  get state(): Pick<MachineState, 'definition' | 'forQueries' | 'part'> {
    return this.#state;
  }

  /** Returns the version that a member last announced support for. */
  announced(member: number): number | undefined {
    return this.#versions.announced.get(member);
  }

  /**
   * Calls `listener` when a version is announced or activated. Returns a function that
   * unsubscribes.
   */
  onVersion(listener: () => void): () => void {
    return this.#versions.onChange(listener);
  }

  /**
   * Validates and encodes a command. Returns a promise only if its schema is asynchronous.
   * @throws QuorateError `unknown-command`, `invalid-input`, `unsupported-value`, `value-too-large`
   */
  encode(name: string, input: unknown): Uint8Array | Promise<Uint8Array> {
    return encodeCommand(this.definition, name, input);
  }

  /**
   * Runs a query against this replica's state.
   * @throws QuorateError `unknown-command`, `version-not-active`; what the query throws
   */
  ask(name: string, input: unknown): unknown {
    const query = this.#state.definition.queries.get(name);
    if (query !== undefined) {
      const value = this.#state.run('query', (state) => query(state, input));
      // Values from collections are already immutable or copied, but other state fields are not.
      return this.#state.hasPlain ? ownValue(value) : value;
    }
    if (!this.definition.queries.has(name)) throw unknown('query', name);
    throw new QuorateError(
      'version-not-active',
      `the query ${name} is unavailable until version ${this.definition.version} is active`,
    );
  }

  query(request: Uint8Array): Outcome {
    try {
      const [name, input] = decodeValue(request) as [string, unknown];
      return { ok: true, value: ownValue(this.ask(name, input)) };
    } catch (error) {
      return { ok: false, error: refusalFrom(error) };
    }
  }

  refusal(command: Uint8Array): QuorateError | undefined {
    return foreignCommand(this.definition, command, this.gate);
  }

  /** Encodes a query for {@link query}. */
  encodeQuery(name: string, input: unknown): Uint8Array {
    return encodeQuery(this.definition, name, input);
  }

  encodeOutcome(outcome: Outcome): Uint8Array {
    return encodeOutcome(outcome);
  }

  decodeOutcome(bytes: Uint8Array): Outcome {
    return decodeOutcome(bytes);
  }

  /** @internal */
  answerToKeep(command: Uint8Array, outcome: Uint8Array, context: CommandContext): Uint8Array {
    return isStrictAt(context) ? answerOfCall(command, outcome) : outcome;
  }

  /** @internal */
  repeat(command: Uint8Array, answer: Uint8Array): Outcome | string {
    return repeatedAnswer(command, answer);
  }

  apply(command: Uint8Array, context: CommandContext): Outcome {
    // Commands are application code, so restore the properties that the application added to
    // built-in prototypes. A store's member hides those while its engine runs.
    return withAdditions(() => this.#apply(command, context));
  }

  #apply(command: Uint8Array, context: CommandContext): Outcome {
    this.#lastIndex = context.index;
    forgetLocalFailure();
    let entry: TypedEntry;
    try {
      entry = decodeEntry(command);
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      return { ok: false, error };
    }
    switch (entry.type) {
      case 'command':
        return this.#applyCommand(entry, context);
      case 'announce':
        this.#versions.announce(entry.member, entry.version);
        return { ok: true, value: undefined };
      case 'activate':
        return this.#activate(entry, context);
    }
  }

  hash(): number {
    // Leave the state out before the first command: it is a placeholder that varies with the
    // definition.
    return this.#withVersions(this.activeVersion === 0 ? 0 : this.#state.hash);
  }

  /** @internal */
  writtenHash(): number {
    const written = this.fieldHashes().filter(({ isInitial }) => !isInitial);
    return this.#withVersions(written.reduce((sum, { hash }) => addHash(sum, hash), 0));
  }

  #withVersions(state: number): number {
    const { active, announced } = this.#versions;
    let sum = addHash(state, entryHash(1, active, undefined));
    for (const [member, version] of announced) {
      sum = addHash(sum, entryHash(2, member, version));
    }
    return sum;
  }

  /** @internal */
  fieldHashes(): readonly FieldHash[] {
    return this.activeVersion === 0 ? [] : this.#state.fieldHashes;
  }

  snapshot(): Iterator<Uint8Array, void> {
    const state = this.activeVersion === 0 ? undefined : this.#state.freeze();
    const { parts } = this.facts();
    return snapshotChunks({ ...this.#head(), parts }, state, this.hash());
  }

  facts(): MachineFacts {
    const version = this.activeVersion;
    return {
      kind: 'typed',
      version,
      parts: version === 0 ? [] : partsOf(this.#state.definition.state),
    };
  }

  /**
   * Checks that a state with this metadata can be restored, before its data arrives.
   * @throws QuorateError `wrong-machine`, `machine-too-old`, `machine-too-new`
   */
  check(metadata: MachineFacts): void {
    checkFacts(this.definition, metadata);
  }

  restore(): MachineRestore {
    this.kept?.beginRestore();
    for (const table of this.#state.tables) table.reset();
    const take = (frame: SnapshotFrame): boolean => this.#restoreFrame(frame);
    const restore = restoreFrames(take, () => {
      this.kept?.store.endRestore();
      this.history.restart(this.#lastIndex);
      this.#versions.changed();
    });
    if (this.kept === undefined) return restore;
    const { store: storage } = this.kept;
    return { ...restore, drain: (done) => storage.drain(done) };
  }

  #head(): SnapshotHead {
    const { active, announced } = this.#versions;
    return { active, lastIndex: this.#lastIndex, announced: new Map(announced) };
  }

  /** Creates an empty state for the version in a snapshot header. */
  #open(head: SnapshotHead | undefined): MachineState {
    const { active = 0, lastIndex = 0, announced = new Map<number, number>() } = head ?? {};
    this.#versions.reset(active, announced);
    this.#lastIndex = lastIndex;
    return this.#make(knownVersion(this.definition, active === 0 ? this.definition.base : active));
  }

  /** Resets to the state before the first command, after the store has been cleared. */
  #empty(): void {
    this.#state = this.#open(undefined);
    this.history.restart(0);
    this.#versions.changed();
  }

  readonly #make = (definition: DefinitionFacts, before?: MachineState): MachineState => {
    const parts = { journal: this.#journal, storage: this.kept?.store };
    return new MachineState(definition, parts, before);
  };

  #migrated(target: MigrationTarget, isStrict: boolean): MachineState {
    return migrated(this.#state, this.definition, target, this.#make, isStrict);
  }

  /** Returns whether this was the last frame. */
  #restoreFrame(frame: SnapshotFrame): boolean {
    switch (frame.type) {
      case 'head': {
        const { active: version, parts } = frame;
        if (parts !== undefined) this.check({ kind: 'typed', version, parts });
        this.#state = this.#open(frame);
        return false;
      }
      case 'plain':
        this.#state.loadPlain(frame.name, frame.bytes);
        return false;
      case 'entries': {
        const table = this.#state.table(frame.name);
        for (const [key, value] of frame.entries) table.load(key, value);
        return false;
      }
      case 'end':
        if (frame.hash !== this.hash()) {
          throw new QuorateError('snapshot-damaged', 'the snapshot does not match its hash');
        }
        return true;
    }
  }

  #applyCommand(entry: TypedCommand, context: CommandContext): Outcome {
    const versions = this.#versions;
    if (versions.active === 0) this.#begin(entry.needs);
    const state = this.#state;
    const command = state.definition.commands.get(entry.name);
    const refusal = versionRefusal(
      entry,
      command,
      { active: versions.active, context },
      this.#skipsCommand,
    );
    if (refusal !== undefined) return { ok: false, error: refusal };
    const scope = new CommandScope(this.#seed, context);
    this.#journal.begin();
    try {
      const role = isStrictAt(context) ? 'command' : 'lenient';
      const value = runAt(context, scope, () =>
        state.run(role, (fields) => command!.run(fields, entry.input, scope)),
      );
      return this.#keep(entry.name, context, value);
    } catch (error) {
      return this.#undo(error, context);
    }
  }

  /** Commits a command's changes. If it throws, the caller must call {@link #undo}. */
  #keep(name: string, context: CommandContext, value: unknown): Outcome {
    throwLocalFailure();
    if (isThenable(value)) {
      // Commands must be synchronous, so the promise is discarded. Avoid an unhandled rejection.
      value.then(ignore, ignore);
      throw new QuorateError('command-failed', 'a command cannot wait');
    }
    const outcome = { ok: true, value: ownValue(value) } as const;
    const plain = this.#state.keepPlain();
    const journal = this.#journal;
    if (journal.count > 0 || plain.length > 0) this.history.add(context, name, journal, plain);
    journal.end();
    this.kept?.endCommand();
    return outcome;
  }

  /** Rolls back a command that threw. */
  #undo(error: unknown, context: CommandContext): Outcome {
    this.#rollBack();
    throwLocalFailure();
    return { ok: false, error: refusalFrom(error, isStrictAt(context)) };
  }

  #rollBack(): void {
    this.#journal.rollBack();
    this.kept?.endCommand();
    this.#state.rollBackPlain();
  }

  /** On the very first command, every replica starts with the version that the command needs. */
  #begin(version: number): void {
    this.#state = this.#make(knownVersion(this.definition, version));
    this.#versions.raise(version);
  }

  /** Raises the active version, one migration at a time. Does nothing if it is not newer. */
  #activate(target: MigrationTarget, context: CommandContext): Outcome {
    const { version } = target;
    const { activeVersion: active } = this;
    if (version <= active) return { ok: true, value: active };
    knownVersion(this.definition, version);
    if (active === 0) {
      this.#begin(version);
      return { ok: true, value: version };
    }
    const before = this.#state;
    this.#journal.begin();
    try {
      const scope = new CommandScope(this.#seed, context);
      this.#state = runAt(context, scope, () => this.#migrated(target, isStrictAt(context)));
      this.#keep('migrate', context, undefined);
    } catch (error) {
      this.#state = before;
      this.#versions.failure = refusalFrom(error);
      return this.#undo(error, context);
    }
    this.kept?.drop(this.#state.droppedOf(before));
    this.#versions.raise(version, context.index);
    return { ok: true, value: version };
  }
}

/** Each entry says which rules it follows, so that a replay gives the same state. */
function isStrictAt({ features = noFeatures }: CommandContext): boolean {
  return hasBehaviour(features, 'strict-groups');
}

function runAt<Result>(context: CommandContext, scope: CommandScope, run: () => Result): Result {
  const { features = noFeatures } = context;
  return hasBehaviour(features, 'deterministic-globals') ? withCommandGlobals(scope, run) : run();
}

const ignore = (): void => {};
