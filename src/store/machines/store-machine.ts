/** The handle that `store.machine()` returns. */
import { QuorateError } from '../../base/errors.ts';
import { checkOptions, type NamesOf, wrongValue } from '../../base/known-options.ts';
import { callsFor } from '../../machine/call-wire.ts';
import type { CommandCalls, QueryCalls } from '../../machine/calls.ts';
import type { MachineDefinition } from '../../machine/definition.ts';
import type { DefinedCommand, DefinitionFacts, StateShape } from '../../machine/shape.ts';
import { checked } from '../../machine/standard-schema.ts';
import { encodeValue } from '../../machine/value-writer.ts';
import { Lane } from '../../ports/scheduler.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import { wireName } from '../key-layout.ts';
import { FieldReceiver } from '../runtime/calls.ts';
import type { Core } from '../runtime/core.ts';
import { aborted, Deadline, type Limits, storeClosed } from '../runtime/deadline.ts';
import { hasCode } from '../runtime/failures.ts';
import {
  type CallOptions,
  callOptionNames,
  fenceOf,
  noOptions,
  type WriteOptions,
  writeOptionNames,
} from '../runtime/options.ts';
import { callContexts } from '../workflows/call-context.ts';
import { CommandCall, type CommandInit } from './command-call.ts';
import { checkDefinition } from './define.ts';
import { currentHead } from './head.ts';
import { folders, prefixOf } from './layout.ts';
import { type OpenMachine, openMachinesOf } from './open-machines.ts';
import { State } from './state.ts';

/** Options of a command of `store.machine()`. */
export interface StoreCommandOptions extends WriteOptions {
  /**
   * For ten minutes, further calls of this command with the same key, on any instance, get the first one's
   * result or `Refusal`, and change nothing. At most 1,024 bytes. Default: none.
   */
  readonly idempotencyKey?: string | undefined;
}

/** Options of a query of `store.machine()`. */
export interface StoreQueryOptions extends CallOptions {
  /**
   * `linearizable` sees every command that was acknowledged before the call. `local` needs no round trip and
   * works in an outage, but may be stale. Default `linearizable`.
   */
  readonly consistency?: 'linearizable' | 'local' | undefined;
}

const commandOptionNames: NamesOf<StoreCommandOptions> = {
  ...writeOptionNames,
  idempotencyKey: true,
};
const queryOptionNames: NamesOf<StoreQueryOptions> = {
  ...callOptionNames,
  consistency: ['linearizable', 'local'],
};

interface Command extends Pick<DefinedCommand, 'name' | 'schema'> {
  readonly run: (state: unknown, input: unknown, context: never) => unknown;
}

const noInput = encodeValue(undefined);
/** Shared by the handles of a definition, so that their commands can share a commit. */
const states = new WeakMap<DefinitionFacts, State>();

/** A state machine in a store. Open it with `store.machine()`. */
export class StoreMachine<
  Definition extends MachineDefinition<StateShape, unknown, unknown, unknown>,
> {
  /**
   * One method for each command. Calls apply in the order in which they are made.
   * @throws Refusal if the command throws. QuorateError `invalid-input`, `lock-lost`, `no-space`,
   *   `too-many-operations`, `request-too-large`, `wrong-machine`, `timeout`, `aborted`, `closing`
   */
  readonly commands: CommandCalls<Definition, StoreCommandOptions>;
  /**
   * One method for each query.
   * @throws what the query throws. QuorateError `wrong-machine`, `timeout`, `aborted`, `closing`
   */
  readonly queries: QueryCalls<Definition, StoreQueryOptions>;
  readonly #core: Core;
  readonly #open: OpenMachine;
  readonly #state: State;
  readonly #queryLane: Lane;
  readonly #listeners = new Set<() => unknown>();
  #pendingCalls = 0;
  #closing: Promise<void> | undefined;
  #onIdle: (() => void) | undefined;

  private constructor(core: Core, name: string, definition: DefinitionFacts) {
    const { commands, queries } = definition;
    this.#core = core;
    this.#state = states.get(definition) ?? new State(definition.state);
    states.set(definition, this.#state);
    this.#queryLane = new Lane(core.clock);
    this.commands = callsFor(commands.keys(), (command, input, options = noOptions) =>
      this.#whileOpen(() =>
        core.startCall('value', () =>
          this.#command(commands.get(command)!, input, options as StoreCommandOptions),
        ),
      ),
    ) as this['commands'];
    this.queries = callsFor(queries.keys(), (query, input, options = noOptions) =>
      this.#whileOpen(() => this.#query(queries.get(query)!, input, options as StoreQueryOptions)),
    ) as this['queries'];
    this.#open = openMachinesOf(core).acquire(name);
  }

  /** @internal */
  static async open<Definition extends MachineDefinition<StateShape, unknown, unknown, unknown>>(
    core: Core,
    name: string,
    definition: Definition,
    options: CallOptions,
  ): Promise<StoreMachine<Definition>> {
    checkOptions(options, callOptionNames, true);
    const prefix = prefixOf(name);
    checkDefinition(definition);
    const deadline = new Deadline(core.client, {
      signal: options.signal,
      timeoutMs: options.timeoutMs ?? undefined,
    });
    let handle: StoreMachine<Definition> | undefined;
    try {
      await core.executor.cluster.require('full-writes', 'machines', limitsOf(deadline));
      // The load retries every error, so let this read report a missing permission.
      await currentHead(core, prefix, limitsOf(deadline));
      handle = new StoreMachine(core, name, definition);
      await handle.#prepare(deadline);
      return handle;
    } catch (error) {
      await handle?.close();
      throw deadline.over ?? error;
    } finally {
      deadline.end();
    }
  }

  /**
   * Calls `listener` after the local copy has changed or has been loaded again. Changes that arrive together
   * cause one call. Returns a function that unsubscribes.
   */
  onChange(listener: () => unknown): () => void {
    if (typeof listener !== 'function') throw wrongValue('the listener', listener, 'a function');
    if (this.#closing !== undefined) return () => {};
    const own = callContexts.bind(listener);
    this.#listeners.add(own);
    this.#open.listeners.add(own);
    return () => {
      this.#listeners.delete(own);
      this.#open.listeners.delete(own);
    };
  }

  /**
   * Rejects further calls, waits for the pending ones, and frees the local copy unless another handle uses
   * it. The stored state stays. Closing the store also closes its machines.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(): Promise<void> {
    for (const listener of this.#listeners) this.#open.listeners.delete(listener);
    this.#listeners.clear();
    if (this.#pendingCalls > 0) await new Promise<void>((resolve) => (this.#onIdle = resolve));
    openMachinesOf(this.#core).release(this.#open);
  }

  async #prepare(deadline: Deadline): Promise<void> {
    const { follower } = this.#open;
    await follower.load(deadline);
    // The copy may be another handle's, and older than this call.
    await follower.catchUp({ timeoutMs: this.#core.client.timeoutMs, ...limitsOf(deadline) });
    const { copy } = follower.latest!;
    this.#state.checkKinds(copy);
    if (!this.#state.hasUnstoredValues(copy)) return;
    const command = { name: '', schema: undefined, run: this.#state.storeInitialValues };
    await this.#command(command, undefined, limitsOf(deadline)).catch((err: unknown) => {
      if (!hasCode(err, 'no-space') && !hasCode(err, 'access-denied')) throw err;
      const text =
        "could not store a machine's initial values; the first command that uses one stores it";
      this.#core.logger.info({ err, machine: this.#open.name }, text);
    });
  }

  #whileOpen(call: () => Promise<unknown>): Promise<unknown> {
    if (this.#closing !== undefined) {
      const error = new QuorateError('closing', `the machine ${this.#open.name} is closed`);
      // Reject in a later turn, so that a caller that retries at once cannot starve the event loop.
      return new Promise((_, reject) => this.#core.clock.endOfTurn(() => reject(error)));
    }
    if (this.#core.guard.isInCommand) return this.#core.guard.dropCall();
    this.#pendingCalls++;
    return call().finally(this.#callEnded);
  }

  readonly #callEnded = (): void => {
    if (--this.#pendingCalls === 0) this.#onIdle?.();
  };

  #command(
    command: Command,
    given: unknown,
    options: Omit<StoreCommandOptions, 'signal'> & Limits,
  ): Promise<unknown> {
    checkOptions(options, commandOptionNames, true);
    const resultKey = resultKeyOf(command.name, options.idempotencyKey);
    const holding = fenceOf(options.holding);
    const handler = callContexts.bind(command.run as CommandInit['handler']);
    const value = command.schema === undefined ? given : checked(command.schema, given);
    const isChecking = command.schema !== undefined && value instanceof Promise;
    const input: [Uint8Array] = [isChecking ? noInput : encodeValue(value)];
    const receiver = new FieldReceiver<unknown, 'value'>('value');
    const call = new CommandCall(
      { state: this.#state, handler, input, resultKey, holding },
      receiver,
    );
    const isAdmitted = this.#core.executor.track(call, limitsOfCall(options));
    const enqueue = (): void => (isAdmitted ? this.#open.committer.add(call) : undefined);
    if (!isChecking) enqueue();
    else
      value
        .then((output) => {
          input[0] = encodeValue(output);
          enqueue();
        })
        .catch((error: unknown) => call.reject(error));
    return receiver.promise;
  }

  async #query(
    query: (state: unknown, input: unknown) => unknown,
    input: unknown,
    options: StoreQueryOptions,
  ): Promise<unknown> {
    checkOptions(options, queryOptionNames, true);
    const { follower } = this.#open;
    const state = this.#state;
    const { signal, timeoutMs = this.#core.client.timeoutMs } = limitsOfCall(options);
    // A local query waits too: one that another query starts must not take over its scope.
    await (options.consistency === 'local'
      ? undefined
      : this.#core.startCall('plain', () => follower.catchUp({ signal, timeoutMs })));
    const run = (): unknown => {
      if (signal?.aborted) throw aborted(signal.reason);
      if (follower.closed.aborted) throw storeClosed();
      const scope = { copy: follower.latest!.copy, batch: undefined, fault: undefined };
      return state.run(scope, () => query(state.fields, input));
    };
    return this.#queryLane.run(callContexts.bind(run));
  }
}

/** `null` selects the default. */
function limitsOfCall({ signal, timeoutMs }: Limits): Limits {
  return { signal: signal ?? undefined, timeoutMs: timeoutMs ?? undefined };
}

/** The limits of one step. Without a timeout of the whole call, each step has the store's. */
function limitsOf({ signal, leftMs }: Deadline): Limits {
  return Number.isFinite(leftMs) ? { signal, timeoutMs: leftMs } : { signal };
}

function resultKeyOf(command: string, idempotencyKey: unknown): ByteString | undefined {
  if (idempotencyKey === undefined || idempotencyKey === null) return undefined;
  if (typeof idempotencyKey !== 'string' || idempotencyKey === '')
    throw wrongValue('idempotencyKey', idempotencyKey, 'a string that is not empty');
  return `${folders.result}${wireName(command)}/${wireName(idempotencyKey)}`;
}
