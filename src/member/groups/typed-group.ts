/**
 * A group whose machine was defined with `machine()`: it has a method for each command and query,
 * reports changes as they happen, and activates a new version of the machine once every member knows it.
 */

import { QuorateError } from '../../base/errors.ts';
import { type NamesOf, readOptions } from '../../base/known-options.ts';
import type { Engine } from '../../engine/engine.ts';
import { callsFor, retryFactsOf, unknown } from '../../machine/call-wire.ts';
import type { CommandCalls, QueryCalls } from '../../machine/calls.ts';
import type { Changes } from '../../machine/change-history.ts';
import { canReplaceGlobals } from '../../machine/command-globals.ts';
import { type RetryFacts, withRetryFacts } from '../../machine/command-wire.ts';
import type { AnyDefinition } from '../../machine/definition.ts';
import {
  asyncCommands,
  type OutsideRead,
  outsideReadError,
  outsideReads,
} from '../../machine/outside-reads.ts';
import type { TypedMachine } from '../../machine/typed-machine.ts';
import { whenResolved } from '../../ports/when-resolved.ts';
import { type BackupOptions, backupOptionNames } from '../backup/backups.ts';
import { GroupExport } from '../backup/group-export.ts';
import { type RequestOptions, requestOptionNames, requestOptionsOf } from '../requests.ts';
import { CommandGate } from './command-gate.ts';
import type { CommandOffers } from './command-offers.ts';
import {
  Group,
  type GroupHost,
  type Leading,
  type ProposeOptions,
  proposeOptionNames,
} from './group.ts';
import { type RaisingHost, VersionRaising } from './version-raising.ts';

/** Options of a query. */
export interface QueryOptions extends RequestOptions {
  /**
   * `linearizable` sees every write acknowledged before the call. `local` immediately reads what
   * this member has applied, which may be stale. Default `linearizable`.
   */
  readonly consistency?: 'linearizable' | 'local';
}

export const queryOptionNames: NamesOf<QueryOptions> = {
  ...requestOptionNames,
  consistency: ['linearizable', 'local'],
};

/** Options of `changes()`. */
export interface ChangesOptions {
  /** Starts after this log index. Default: the current index. */
  readonly after?: number;
  /** Ends the iteration without an error. Default: none. */
  readonly signal?: AbortSignal;
}

export const changesOptionNames: NamesOf<ChangesOptions> = { after: 'number', signal: 'signal' };

/** The upgrade status of a group's state machine; see {@link TypedGroup.version}. */
export interface ActiveVersion {
  /** The version that all members run; 0 before the first command. */
  readonly active: number;
  /**
   * Whether this member could restart without the previous version (`from`) in its definition.
   * Remove `from` once this is true on all members.
   */
  readonly fromMayGo: boolean;
}

/** The argument of a `lead()` job in a typed group. */
export interface TypedLeading<Definition extends AnyDefinition> extends Leading {
  /** The group's commands, fenced by the leader's term. */
  readonly commands: CommandCalls<Definition, ProposeOptions>;
}

/** What a typed group needs from its member, in addition to `GroupHost`. */
export interface TypedGroupHost extends GroupHost, RaisingHost {
  readonly engine: Engine;
  readonly commandOffers: CommandOffers;
  onMembership(listener: () => void): () => void;
}

/** The state machine type of a definition. */
export type MachineOf<Definition extends AnyDefinition> = TypedMachine<
  Definition['types']['state'],
  Definition['types']['commands'],
  Definition['types']['queries'],
  Definition['types']['inputs']
>;

/** The local replica of a group defined with `machine()`. Created by `Member.group`. */
export class TypedGroup<Definition extends AnyDefinition> extends Group<MachineOf<Definition>> {
  /**
   * One method for each command. It works on any member and resolves once the command is applied.
   */
  readonly commands: CommandCalls<Definition, ProposeOptions>;
  /** One method for each query. Reads are linearizable by default. */
  readonly queries: QueryCalls<Definition, QueryOptions>;
  readonly #typedHost: TypedGroupHost;
  readonly #gate: CommandGate;
  readonly #outsideReads: readonly (OutsideRead & { readonly version: number })[];
  #ended = false;

  constructor(init: {
    readonly id: number;
    readonly name: string;
    readonly machine: MachineOf<Definition>;
    readonly host: TypedGroupHost;
  }) {
    super(init);
    this.#typedHost = init.host;
    const { definition } = init.machine;
    this.commands = callsFor(definition.commands.keys(), (name, input, options) =>
      this.#command(name, input, options as ProposeOptions | undefined),
    ) as CommandCalls<Definition, ProposeOptions>;
    this.queries = callsFor(definition.queries.keys(), (name, input, options) =>
      this.#query(name, input, options as QueryOptions | undefined),
    ) as QueryCalls<Definition, QueryOptions>;
    this.#outsideReads = definition.chain.flatMap((each) =>
      outsideReads(each).map((read) => ({ ...read, version: each.version })),
    );
    for (const command of asyncCommands(definition)) {
      const text =
        'a command is `async`, so every call to it will fail: commands must be synchronous';
      init.host.logger.warn({ group: init.name, command }, text);
    }
    const raising = new VersionRaising(this, init.host);
    this.#gate = new CommandGate(this, init.host);
    init.machine.gate = ({ name, retry }) =>
      retry === undefined || this.#takesRetryFacts
        ? (this.#nondeterminism(name) ?? this.#gate.refusal(name))
        : unknown('command', `${name} with a retry mark`);
    const stopOffering = init.host.commandOffers.add(this.#gate);
    const watch = (): void => {
      raising.update();
      init.host.commandOffers.update();
    };
    init.machine.onVersion(watch);
    const stopWatching = init.host.onMembership(watch);
    this.onLeadership(watch);
    void this.ended.then(() => {
      this.#ended = true;
      stopWatching();
      stopOffering();
      raising.end();
    });
  }

  /**
   * Yields each command's changes once and in order, as this member applies them. To resume, pass
   * the last index seen as `after`; the last `changesKeptMax` commands are retained. Iteration ends
   * when the member stops or the group is deleted.
   * @throws QuorateError `changes-compacted`: read the state again and resume from there
   */
  async *changes(options: ChangesOptions = {}): AsyncGenerator<Changes, void> {
    options = readOptions(options, changesOptionNames);
    const { history } = this.machine;
    const { signal } = options;
    let after = options.after ?? this.machine.lastIndex;
    let wake = (): void => {};
    const stopListening = history.onChange(() => wake());
    const onAbort = (): void => wake();
    signal?.addEventListener('abort', onAbort);
    const stopAwaitingEnd = whenResolved(this.ended, () => wake());
    try {
      while (signal?.aborted !== true && !this.#ended) {
        const next = history.after(after);
        if (next !== undefined) {
          after = next.index;
          yield next;
          continue;
        }
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
      }
    } finally {
      stopListening();
      stopAwaitingEnd();
      signal?.removeEventListener('abort', onAbort);
    }
  }

  /**
   * Exports the state at one applied index as JSON Lines, without blocking commands. docs/reference/backup.md
   * describes the format.
   * @returns the stream, once the state is captured at its `index`
   * @throws QuorateError as {@link Group.backup}
   */
  async export(options: BackupOptions = {}): Promise<GroupExport> {
    options = readOptions(options, backupOptionNames);
    const { backups } = this.#typedHost;
    return new GroupExport(backups, await backups.iterate(this.taking(options)));
  }

  /** The active version of the state machine, and whether earlier definitions can be removed. */
  get version(): ActiveVersion {
    const { activeVersion: active, definition, outdatedUpTo } = this.machine;
    return { active, fromMayGo: active === definition.version && outdatedUpTo === 0 };
  }

  /**
   * Proposes an encoded command. Use `commands` for typed calls.
   * @throws QuorateError as {@link Group.propose}; `unknown-command`
   */
  override propose(command: Uint8Array, options?: ProposeOptions): Promise<unknown> {
    const refusal = this.machine.refusal(command);
    return refusal === undefined ? super.propose(command, options) : Promise.reject(refusal);
  }

  /** As {@link Group.lead}; the job's own `commands` are fenced by the term. */
  override lead<Value>(
    job: (leading: TypedLeading<Definition>) => Value | Promise<Value>,
    options: { readonly signal?: AbortSignal } = {},
  ): Promise<Value> {
    const { definition } = this.machine;
    const run = (requiredTerm: number, signal: AbortSignal): Value | Promise<Value> => {
      const inTerm = (more: ProposeOptions = {}) => ({
        ...readOptions(more, proposeOptionNames),
        requiredTerm,
      });
      const commands = callsFor(definition.commands.keys(), (name, input, more) =>
        this.#command(name, input, inTerm(more as ProposeOptions | undefined)),
      ) as CommandCalls<Definition, ProposeOptions>;
      const propose: Leading['propose'] = (command, more) => this.propose(command, inTerm(more));
      return job({ signal, term: requiredTerm, propose, commands });
    };
    return this.runLeading(run, options);
  }

  get #takesRetryFacts(): boolean {
    return this.#typedHost.engine.has('strict-groups');
  }

  /** Not `async`, which would cost promises of its own for each command. */
  #command(name: string, input: unknown, options: ProposeOptions = {}): Promise<unknown> {
    try {
      const retry = retryFactsOf(this.machine.definition, name, input, options);
      const encoded = this.machine.encode(name, input);
      const answer =
        encoded instanceof Uint8Array
          ? this.#proposeCommand(name, encoded, options, retry)
          : encoded.then((bytes) => this.#proposeCommand(name, bytes, options, retry));
      return this.machine.failedMigration === undefined ? answer : this.#explained(answer);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  #proposeCommand(
    name: string,
    bytes: Uint8Array,
    options: ProposeOptions,
    retry: RetryFacts | undefined,
  ): Promise<unknown> {
    const error = this.#nondeterminism(name);
    if (error !== undefined) return Promise.reject(error);
    if (retry !== undefined && this.#takesRetryFacts) bytes = withRetryFacts(bytes, retry);
    if (this.#gate.refusal(name) === undefined) return super.propose(bytes, options);
    // Members that start together need a moment to learn which commands the others have.
    const checked = readOptions(options, proposeOptionNames);
    return this.#gate.whenAdmitted(name, checked, (timeoutMs) =>
      super.propose(bytes, { ...checked, timeoutMs }),
    );
  }

  /** Only a proposal is checked: source text differs between builds, and logged entries must replay. */
  #nondeterminism(name: string): QuorateError | undefined {
    if (this.#outsideReads.length === 0 || this.machine.isSimulated) return undefined;
    const { activeVersion, definition } = this.machine;
    const oldest = Math.max(activeVersion, definition.commands.get(name)?.since ?? 0);
    const replaces = this.#typedHost.engine.has('deterministic-globals') && canReplaceGlobals();
    const read = this.#outsideReads.find(
      ({ command, version, isReplaced }) =>
        command === name && version >= oldest && !(isReplaced && replaces),
    );
    return read && outsideReadError(read);
  }

  /** Adds the failed migration, if any, as the cause of a `version-not-active` error. */
  async #explained(answer: Promise<unknown>): Promise<unknown> {
    try {
      return await answer;
    } catch (error) {
      throw withMigration(error, this.machine.failedMigration);
    }
  }

  async #query(name: string, input: unknown, options: QueryOptions = {}): Promise<unknown> {
    options = readOptions(options, queryOptionNames);
    if (options.consistency === 'local') this.status();
    else await this.readIndex(requestOptionsOf(options));
    for (let whole = this.whole(options); whole !== undefined; whole = this.whole(options)) {
      await whole;
    }
    if (this.quarantine !== undefined) throw this.quarantine;
    try {
      return this.machine.ask(name, input);
    } catch (error) {
      throw withMigration(error, this.machine.failedMigration);
    }
  }
}

function withMigration(error: unknown, cause: Error | undefined): unknown {
  const isWaiting = error instanceof QuorateError && error.code === 'version-not-active';
  if (!isWaiting || cause === undefined) return error;
  return new QuorateError(error.code, `${error.message}: ${cause.message}`, { cause });
}
