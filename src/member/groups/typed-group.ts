/**
 * A group whose machine was defined with `machine()`: it has a method for each command and query,
 * reports changes as they happen, and activates a new version of the machine once every member knows it.
 */

import { QuorateError } from '../../base/errors.ts';
import type { NamesOf } from '../../base/known-options.ts';
import { readOptions } from '../../base/lenient-options.ts';
import type { Engine } from '../../engine/engine.ts';
import { callsFor } from '../../machine/call-wire.ts';
import type { CommandCalls, QueryCalls } from '../../machine/calls.ts';
import type { Changes } from '../../machine/change-history.ts';
import type { AnyDefinition } from '../../machine/definition.ts';
import { asyncCommands, outsideReads } from '../../machine/outside-reads.ts';
import type { TypedMachine } from '../../machine/typed-machine.ts';
import { type BackupOptions, backupOptionNames } from '../backup/backups.ts';
import { GroupExport } from '../backup/group-export.ts';
import { type RequestOptions, requestOptionNames, requestOptionsOf } from '../requests.ts';
import { Group, type GroupHost, type Leading, type ProposeOptions } from './group.ts';
import { type RaisingHost, VersionRaising } from './version-raising.ts';

/** How a query is answered. */
export interface QueryOptions extends RequestOptions {
  /**
   * `linearizable`, the default: everything acknowledged before the call is seen. `local`: what
   * this member has applied so far, at once, without asking anybody.
   */
  readonly consistency?: 'linearizable' | 'local';
}

export const queryOptionNames: NamesOf<QueryOptions> = {
  ...requestOptionNames,
  consistency: ['linearizable', 'local'],
};

/** From where, and how long, changes are told. */
export interface ChangesOptions {
  /** Those behind this index; by default those from now on. */
  readonly after?: number;
  /** Ends the telling, without an error. */
  readonly signal?: AbortSignal;
}

export const changesOptionNames: NamesOf<ChangesOptions> = { after: 'number', signal: 'signal' };

/** How far a group has come with the versions of its machine; see {@link TypedGroup.version}. */
export interface ActiveVersion {
  /** The version that all members run; 0 before the first command. */
  readonly active: number;
  /**
   * Whether this member would start as well with a definition that names no version before its own.
   * Once all members say so, `from` may go.
   */
  readonly fromMayGo: boolean;
}

/** What a job runs with while this member leads a typed group. */
export interface TypedLeading<Definition extends AnyDefinition> extends Leading {
  /** As the group's, each fenced by the term. */
  readonly commands: CommandCalls<Definition, ProposeOptions>;
}

/** What a typed group needs of its member, beside what every group needs. */
export interface TypedGroupHost extends GroupHost, RaisingHost {
  readonly engine: Engine;
  onMembership(listener: () => void): () => void;
}

/** The machine that a definition makes. */
export type MachineOf<Definition extends AnyDefinition> = TypedMachine<
  Definition['types']['state'],
  Definition['types']['commands'],
  Definition['types']['queries'],
  Definition['types']['inputs']
>;

/** This member's part in a group of a typed machine. Made by `Member.group`. */
export class TypedGroup<Definition extends AnyDefinition> extends Group<MachineOf<Definition>> {
  /** A call for each command: any member may be asked; answered once it has taken effect. */
  readonly commands: CommandCalls<Definition, ProposeOptions>;
  /** A call for each query: linearizable from any member, unless said otherwise. */
  readonly queries: QueryCalls<Definition, QueryOptions>;
  readonly #typedHost: TypedGroupHost;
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
    for (const { command, reads, instead } of outsideReads(definition)) {
      const facts = { group: init.name, command, reads };
      const text = `a command reads a nondeterministic value: use \`${instead}\` from its context instead`;
      init.host.logger.warn(facts, text);
    }
    for (const command of asyncCommands(definition)) {
      const text =
        'a command is `async`, so every call to it will fail: commands must be synchronous';
      init.host.logger.warn({ group: init.name, command }, text);
    }
    const raising = new VersionRaising(this, init.host);
    const watch = (): void => raising.look();
    init.machine.onVersion(watch);
    const stopWatching = init.host.onMembership(watch);
    this.onLeadership(watch);
    void this.ended.then(() => {
      this.#ended = true;
      stopWatching();
      raising.end();
    });
  }

  /**
   * What commands change, as this member applies them: in order, each once. Who was interrupted
   * goes on behind the last index that it has seen; the machine keeps `changesKeptMax` commands.
   * It ends when the member does, or the group is deleted.
   * @throws QuorateError `changes-compacted`: read the state, and go on from there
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
    try {
      while (signal?.aborted !== true && !this.#ended) {
        const next = history.after(after);
        if (next !== undefined) {
          after = next.index;
          yield next;
          continue;
        }
        const woken = new Promise<void>((resolve) => {
          wake = resolve;
        });
        await Promise.race([woken, this.ended]);
      }
    } finally {
      stopListening();
      signal?.removeEventListener('abort', onAbort);
    }
  }

  /**
   * The state as it is at one applied index, as lines of JSON for other programs; docs/backup.md has
   * their form. Commands go on meanwhile.
   * @returns once the state is held; `index` tells where
   * @throws QuorateError as {@link Group.backup}
   */
  async export(options: BackupOptions = {}): Promise<GroupExport> {
    options = readOptions(options, backupOptionNames);
    const { backups } = this.#typedHost;
    return new GroupExport(backups, await backups.walk(this.taking(options)));
  }

  /** Which version of the machine runs here, and whether earlier ones may be forgotten. */
  get version(): ActiveVersion {
    const { activeVersion: active, definition, outdatedUpTo } = this.machine;
    return { active, fromMayGo: active === definition.version && outdatedUpTo === 0 };
  }

  /**
   * For commands that are bytes already; `commands` has a call for each.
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
      const commands = callsFor(definition.commands.keys(), (name, input, more) =>
        this.#command(name, input, { ...(more as ProposeOptions | undefined), requiredTerm }),
      ) as CommandCalls<Definition, ProposeOptions>;
      const propose: Leading['propose'] = (command, more) =>
        this.propose(command, { ...more, requiredTerm });
      return job({ signal, term: requiredTerm, propose, commands });
    };
    return this.runLeading(run, options);
  }

  /** Not `async`, which would cost promises of its own for each command. */
  #command(name: string, input: unknown, options: ProposeOptions = {}): Promise<unknown> {
    try {
      const encoded = this.machine.encode(name, input);
      const answer =
        encoded instanceof Uint8Array
          ? super.propose(encoded, options)
          : encoded.then((bytes) => super.propose(bytes, options));
      return this.machine.failedMigration === undefined ? answer : this.#explained(answer);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /** Who waits for a version hears why it does not come. */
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
