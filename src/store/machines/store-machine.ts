/** The handle that `store.machine()` returns. */

import { CancelController, whenFired } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { type NamesOf, readOptions, wrongValue } from '../../base/known-options.ts';
import { latin1 } from '../../base/latin1.ts';
import { callsFor } from '../../machine/call-wire.ts';
import type { CommandCalls, InputOf, OutputOf, QueryCalls } from '../../machine/calls.ts';
import type { MachineDefinition } from '../../machine/definition.ts';
import type { DefinedCommand, DefinitionFacts, StateShape } from '../../machine/shape.ts';
import { checked } from '../../machine/standard-schema.ts';
import { decodeValue } from '../../machine/value-reader.ts';
import { encodeValue } from '../../machine/value-writer.ts';
import { Lane } from '../../ports/scheduler.ts';
import { Deadline, type Limits } from '../backends/calls/deadline.ts';
import { hasCode } from '../backends/calls/failures.ts';
import { FieldReceiver } from '../runtime/calls.ts';
import type { Core } from '../runtime/core.ts';
import { handlerContext } from '../runtime/handler-context.ts';
import {
  type CallOptions,
  callOptionNames,
  fenceOf,
  noOptions,
  type WriteOptions,
  writeOptionNames,
} from '../runtime/options.ts';
import { type Streamable, streamable } from '../runtime/streamable.ts';
import { noteCaller, noteUnkeyedCommand } from './caller.ts';
import { ChangeListener } from './change-listener.ts';
import { CommandCall, type CommandInit } from './command-call.ts';
import type { Copy } from './copy.ts';
import { checkDefinition, type StoreDefinition } from './define.ts';
import { currentHead } from './head.ts';
import { IdempotencyKey } from './idempotency.ts';
import { prefixOf } from './layout.ts';
import { viewOf } from './live/viewer.ts';
import { MachineLog } from './machine-log.ts';
import { type OpenMachine, openMachinesOf } from './open-machines.ts';
import { runInLane } from './query-lane.ts';
import type { ReadSet } from './read-set.ts';
import { unrecordedChanges } from './shape.ts';
import { State } from './state.ts';

/** Options of a command of `store.machine()`. */
export interface StoreCommandOptions extends WriteOptions {
  /**
   * Further calls of this command with the same key, on any instance, change nothing. They get the first
   * one's result, or a `Refusal` with its code, message and details. One with another input throws
   * `invalid-input`. At most 1,024 bytes. Default: none.
   */
  readonly idempotencyKey?: string | undefined;
  /**
   * How long the first call's key lasts, rounded up to whole seconds. Default: ten minutes. For a successful
   * command of a job, step, scheduled run or `once()`, they count from the success of that work or
   * the step's run, and the key lasts 30 days without one.
   */
  readonly idempotencyTtlMs?: number | undefined;
}

/** Options of a query of `store.machine()`. */
export interface StoreQueryOptions extends CallOptions {
  /**
   * `linearizable` sees every command that was acknowledged before the call. `local` needs no round trip and
   * works in an outage, but may be stale. Default `linearizable`.
   */
  readonly consistency?: 'linearizable' | 'local' | undefined;
}

/** Options of a live query. */
export interface LiveOptions {
  /** Ends the iteration, without an error. Default: none. */
  readonly signal?: AbortSignal | undefined;
}

/** One method for each query. The input is optional if its type accepts undefined. */
export type LiveCalls<Queries> = {
  readonly [Name in keyof Queries]: (
    ...args: undefined extends InputOf<Queries[Name]>
      ? [input?: InputOf<Queries[Name]>, options?: LiveOptions]
      : [input: InputOf<Queries[Name]>, options?: LiveOptions]
  ) => AsyncIterableIterator<OutputOf<Queries[Name]>>;
};

const liveOptionNames: NamesOf<LiveOptions> = { signal: 'signal' };
const commandOptionNames: NamesOf<StoreCommandOptions> = {
  ...writeOptionNames,
  idempotencyKey: 'text',
  idempotencyTtlMs: 'number',
};
const queryOptionNames: NamesOf<StoreQueryOptions> = {
  ...callOptionNames,
  consistency: ['linearizable', 'local'],
};

interface Command extends Pick<DefinedCommand, 'name' | 'schema'> {
  readonly run: (state: unknown, input: unknown, context: never) => unknown;
}

type Query = (state: unknown, input: unknown) => unknown;

const noInput = encodeValue(undefined);
/** Shared by the handles of a definition, so that their commands can share a commit. */
const states = new WeakMap<DefinitionFacts, State>();

/** A state machine in a store. Open it with `store.machine()`. */
export class StoreMachine<
  Definition extends MachineDefinition<StateShape, unknown, unknown, unknown>,
> {
  /**
   * One method for each command. Calls apply in the order in which they are made.
   * @throws what the command throws. QuorateError
   *   `invalid-input`, `lock-lost`, `no-space`,
   *   `too-many-operations`, `request-too-large`, `wrong-machine`, `timeout`, `aborted`, `closing`
   */
  readonly commands: CommandCalls<Definition, StoreCommandOptions>;
  /**
   * One method for each query.
   * @throws what the query throws. QuorateError `wrong-machine`, `timeout`, `aborted`, `closing`
   */
  readonly queries: QueryCalls<Definition, StoreQueryOptions>;
  /**
   * One method for each query. It yields the result on the local copy, and again whenever that changes. A slow
   * consumer gets only the latest. Results are frozen, because their viewers share them.
   * @throws what the query throws. QuorateError `unsupported-value`, `wrong-machine`
   */
  readonly live: LiveCalls<Definition['types']['queries']>;
  readonly #core: Core;
  readonly #open: OpenMachine;
  readonly #state: State;
  readonly #queryLane: Lane;
  readonly #log: MachineLog;
  /** Fires when this handle or its store closes. */
  readonly #closed = new CancelController();
  #pendingCalls = 0;
  #closing: Promise<void> | undefined;
  #onIdle: (() => void) | undefined;

  private constructor(core: Core, name: string, definition: StoreDefinition) {
    const { commands, queries } = definition;
    this.#core = core;
    this.#state = states.get(definition) ?? new State(definition);
    states.set(definition, this.#state);
    this.#log = new MachineLog(core, name, definition);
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
    this.live = callsFor(queries.keys(), (query, input, options = noOptions) =>
      this.#live(query, queries.get(query)!, input, options as LiveOptions),
    ) as this['live'];
    this.#open = openMachinesOf(core).acquire(name);
    whenFired([this.#open.follower.closed, this.#closed], () => this.#closed.fire(undefined));
  }

  /** @internal */
  static async open<Definition extends MachineDefinition<StateShape, unknown, unknown, unknown>>(
    core: Core,
    name: string,
    definition: Definition,
    options: CallOptions,
  ): Promise<StoreMachine<Definition>> {
    options = readOptions(options, callOptionNames);
    const prefix = prefixOf(name);
    checkDefinition(definition);
    const deadline = new Deadline(core.client, {
      signal: options.signal,
      timeoutMs: options.timeoutMs ?? undefined,
    });
    let handle: StoreMachine<Definition> | undefined;
    try {
      await core.executor.cluster.require('native', 'machines', limitsOf(deadline));
      // The load retries every error, so let this read report a missing permission.
      await currentHead(core, prefix, limitsOf(deadline));
      handle = new StoreMachine(core, name, definition);
      await handle.#prepare(definition, deadline);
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
   * cause one call. If it returns a promise, the next call waits for that, but only for a few seconds.
   * Returns a function that unsubscribes.
   */
  onChange(listener: () => unknown): () => void {
    if (typeof listener !== 'function') throw wrongValue('the listener', listener, 'a function');
    if (this.#closing !== undefined) return () => {};
    const { name, listeners } = this.#open;
    const stopped = new CancelController();
    const own = new ChangeListener(
      this.#core,
      name,
      handlerContext.leave(() => handlerContext.bind(listener)),
      stopped,
    );
    listeners.add(own);
    whenFired([this.#closed, stopped], () => {
      stopped.fire(undefined);
      listeners.delete(own);
    });
    return () => stopped.fire(undefined);
  }

  /**
   * Rejects further calls, ends live queries, waits for the pending calls, and frees the local copy unless
   * another handle uses it. The stored state stays. Closing the store also closes its machines.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(): Promise<void> {
    this.#closed.fire(undefined);
    if (this.#pendingCalls > 0) await new Promise<void>((resolve) => (this.#onIdle = resolve));
    openMachinesOf(this.#core).release(this.#open);
  }

  async #prepare(definition: StoreDefinition, deadline: Deadline): Promise<void> {
    const { follower } = this.#open;
    await follower.load(deadline);
    // The copy may be another handle's, and older than this call.
    await follower.catchUp({ timeoutMs: this.#core.client.timeoutMs, ...limitsOf(deadline) });
    const { copy } = follower.latest!;
    if (!this.#state.needsOpening(copy)) return;
    if (copy.shape === undefined)
      for (const text of unrecordedChanges(definition, copy)) this.#log.warn(text);
    const command = { name: '', schema: undefined, run: this.#state.storeInitialValues };
    await this.#command(command, undefined, limitsOf(deadline)).catch((err: unknown) => {
      if (!hasCode(err, 'no-space') && !hasCode(err, 'access-denied')) throw err;
      const text =
        "could not store a machine's initial values and shape; later commands store them";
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
    // `finally` would cost three promises and two closures.
    return call().then(this.#callEnded, this.#callFailed);
  }

  readonly #callEnded = (result: unknown): unknown => {
    if (--this.#pendingCalls === 0) this.#onIdle?.();
    return result;
  };

  readonly #callFailed = (error: unknown): never => {
    throw this.#callEnded(error);
  };

  #command(
    command: Command,
    given: unknown,
    options: Omit<StoreCommandOptions, 'signal'> & Limits,
  ): Promise<unknown> {
    options = readOptions(options, commandOptionNames);
    const key = IdempotencyKey.of(command.name, options);
    const isOpening = command.run === this.#state.storeInitialValues;
    if (key === undefined && !isOpening) noteUnkeyedCommand(command.name);
    const holding = fenceOf(options.holding);
    const handler = handlerContext.bind(command.run as CommandInit['handler']);
    const value = command.schema === undefined ? given : checked(command.schema, given);
    const isChecking = command.schema !== undefined && value instanceof Promise;
    const input: [Uint8Array] = [isChecking ? noInput : encodeValue(value)];
    key?.noteInput(given);
    if (!isChecking && value !== given) key?.noteInput(value);
    const mayUseMargin = noteCaller(this.#core, this.#open, key);
    if (key !== undefined) key.isOfWork = mayUseMargin;
    const receiver = new FieldReceiver<unknown, 'value'>('value');
    const call = new CommandCall(
      {
        name: command.name,
        state: this.#state,
        log: this.#log,
        handler,
        input,
        key,
        isOpening,
        holding,
        mayUseMargin,
      },
      receiver,
    );
    const isAdmitted = this.#core.executor.track(call, limitsOfCall(options));
    const enqueue = (): void => (isAdmitted ? this.#open.committer.add(call) : undefined);
    if (!isChecking) enqueue();
    else
      value
        .then((output) => {
          input[0] = encodeValue(output);
          key?.noteInput(output);
          enqueue();
        })
        .catch((error: unknown) => call.reject(error));
    return receiver.promise;
  }

  async #query(query: Query, input: unknown, options: StoreQueryOptions): Promise<unknown> {
    options = readOptions(options, queryOptionNames);
    const { follower } = this.#open;
    const { clock, client } = this.#core;
    const { signal, timeoutMs = client.timeoutMs } = limitsOfCall(options);
    const endMs = clock.monotonicMs() + timeoutMs;
    // A local query waits too: one that another query starts must not take over its scope.
    await (options.consistency === 'local'
      ? undefined
      : this.#core.startCall('plain', () => follower.catchUp({ signal, timeoutMs })));
    const run = handlerContext.bind(() => this.#ask(query, input, follower.latest!.copy));
    const limits = { signal, closed: follower.closed, timeoutMs, endMs };
    return runInLane(this.#queryLane, clock, limits, run);
  }

  #live(name: string, query: Query, given: unknown, options: LiveOptions): AsyncIterable<unknown> {
    options = readOptions(options, liveOptionNames);
    if (this.#core.guard.isInCommand) throw this.#core.guard.fail();
    const { live } = this.#open;
    const input = encodeValue(given);
    const id = `${this.#state.id}/${name.length}/${name}${latin1(input)}`;
    const view = viewOf({
      tasks: live.tasks,
      signals: [options.signal, this.#closed],
      open: () => live.open(id, (copy, reads) => this.#ask(query, decodeValue(input), copy, reads)),
    });
    return Object.assign(view, {
      [streamable]: { core: this.#core, signal: options.signal } satisfies Streamable,
    });
  }

  #ask(query: Query, input: unknown, copy: Copy, reads?: ReadSet): unknown {
    const scope = this.#state.scopeOn(copy, undefined, reads);
    return this.#state.run(scope, () => query(this.#state.fields, input));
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
