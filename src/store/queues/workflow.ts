/** A queue whose steps have their own attempts, and whose failures are recorded. */

import { checkNumber } from '../../base/check-number.ts';
import { readOptions } from '../../base/known-options.ts';
import type { SendOutcome } from '../../primitives/workflow/send-or-start.ts';
import type { ItemRun, Jsonified, StepResult, StepRun } from '../items/item-run.ts';
import { type QueueOptions, queueOptionNames, type SendOptions } from '../items/options.ts';
import type { Core } from '../runtime/core.ts';
import type { CallOptions } from '../runtime/options.ts';
import type { FormatLike, Json } from '../values/formats.ts';
import type { MapOptions } from '../workflows/map.ts';
import type { RaceLosses } from '../workflows/race-losses.ts';
import type { StepOptions } from '../workflows/step-policy.ts';
import type { ItemOptions } from '../writes/item-options.ts';
import type { PushTarget } from '../writes/write-buffer.ts';
import { Queue } from './queue.ts';
import type { SendOrStartOptions } from './send-or-start.ts';
import type { QueueWorkOptions } from './work-options.ts';

/** Options of a workflow. Its `attempts`, `retryMs` and `timeoutMs` are the defaults of each step. */
export interface WorkflowOptions<Chunk = unknown, GivenChunk = unknown>
  extends QueueOptions<Chunk, GivenChunk> {
  /** How long one attempt of a step may take. Default: `visibilityMs`, restarted by `run.progress()`. */
  readonly timeoutMs?: number;
}

/** The result of `run.race()`: the key of the branch that settled first, and what it returned. */
export type RaceOutcome<Branches extends Record<string, () => unknown>> = {
  [Key in keyof Branches]: RaceLosses & {
    readonly winner: `${Key & (string | number)}`;
    readonly value: Awaited<ReturnType<Branches[Key]>>;
  };
}[keyof Branches];

/** The events of a workflow that declares none: any name, with any JSON. */
export type AnyEvents = Record<string, unknown>;

type EventOf<Events, Name extends keyof Events> = unknown extends Events[Name]
  ? Json
  : Events[Name];

/** What a workflow's handler receives besides the payload. */
export interface WorkflowRun<Events = AnyEvents, Given = unknown, GivenChunk = unknown>
  extends Omit<ItemRun, 'step' | 'waitFor'> {
  /** Absent, because a replay would repeat its chunks. Use a step's `output`. */
  readonly output: never;
  /**
   * Runs `work` unless this step is already recorded, and returns its recorded result. If `work`
   * throws, it is retried. Its final failure is recorded, and thrown on this and every later run.
   */
  step<Result>(
    name: string,
    work: (step: StepRun<GivenChunk>) => Result | Promise<Result>,
    options?: StepOptions,
  ): Promise<StepResult<Result>>;
  /** Suspends the run until a date, which may be given as an ISO string or in milliseconds. */
  sleepUntil(name: string, date: Date | string | number): Promise<void>;
  /** Suspends the run until `send()` delivers the event. Returns undefined after `timeoutMs`. */
  waitFor<Event = never, Name extends keyof Events & string = keyof Events & string>(
    name: Name,
    options?: { readonly timeoutMs?: number },
  ): Promise<Jsonified<[Event] extends [never] ? EventOf<Events, Name> : Event> | undefined>;
  /**
   * Pushes a child to a queue or workflow exactly once, and suspends the run until it has finished.
   * @returns the child's result
   * @throws the child's failure, or QuorateError `item-cancelled`, `answer-not-kept`
   */
  invoke<Payload, Result = Json | undefined>(
    name: string,
    queue: PushTarget<Payload> & { readonly resultType?: [Result] },
    value: NoInfer<Payload>,
    options?: Omit<ItemOptions, 'ifExists' | 'delayMaxMs'>,
  ): Promise<Jsonified<unknown extends Result ? Json | undefined : Result>>;
  /**
   * Runs the branches until the first one settles, and rethrows if that one threw. The others start nothing
   * more, and their steps and children are stopped before it returns.
   */
  race<Branches extends Record<string, () => unknown>>(
    name: string,
    branches: Branches,
  ): Promise<RaceOutcome<Branches>>;
  /**
   * Runs `work` for each item, in a branch of its own. Once all have ended, it returns their results in
   * order, or throws the failure of the first item that failed.
   */
  map<Item, Result>(
    name: string,
    items: Iterable<Item>,
    work: (item: Item, index: number) => Result,
    options?: MapOptions,
  ): Promise<Awaited<Result>[]>;
  /** Guards a code change. It is false if this branch had passed this point before the call was added. */
  patched(name: string): Promise<boolean>;
  /**
   * Starts the handler again with this payload and no recorded steps. The item keeps its id, its unconsumed
   * events and the callers that wait for it. The promise never settles.
   */
  continueAsNew(value: Given): Promise<never>;
}

/** A durable workflow. It has the methods and the storage of a queue. */
export class Workflow<
  Value,
  Result = unknown,
  Events = AnyEvents,
  Given = Value,
  Chunk = unknown,
  GivenChunk = unknown,
> extends Queue<Value, Given, Chunk, GivenChunk> {
  /** Only a type, from which `run.invoke()` infers its result. @hidden */
  declare readonly resultType?: [Result];

  /** Use `Store.workflow`. */
  constructor(
    core: Core,
    name: string,
    format: FormatLike<Value, Given>,
    options: WorkflowOptions,
  ) {
    options = readOptions(options, { ...queueOptionNames, timeoutMs: 'number' });
    const { timeoutMs, ...queueOptions } = options;
    checkNumber('timeoutMs', timeoutMs, { min: 1 });
    super(core, name, format, queueOptions, { stepTimeoutMs: timeoutMs });
  }

  /**
   * Runs `work` for each item until `signal` fires or the store closes. Returning completes the item, and
   * a step's failure that is not caught fails it. After a stop or a lost session has fired the `signal` of
   * a handler or step, its outcome does not count, and it runs again: see `finish()`.
   *
   * @throws QuorateError `invalid-config`, `native-store-required`
   */
  override work(
    work: (value: Value, run: WorkflowRun<Events, Given, GivenChunk>) => Result | Promise<Result>,
    options?: QueueWorkOptions<Value>,
  ): Promise<void>;
  /** A handler that was written for a queue. @hidden */
  override work(
    work: (value: Value, run: ItemRun<GivenChunk>) => Result | Promise<Result>,
    options?: QueueWorkOptions<Value>,
  ): Promise<void>;
  override work(work: (value: Value, run: never) => unknown, options?: QueueWorkOptions<Value>) {
    return super.work(work as never, options);
  }

  /**
   * Waits until the item has finished, without a limit unless `timeoutMs` is given.
   * @throws QuorateError `item-failed`, `item-cancelled`, `item-not-found`, `answer-not-kept`
   */
  override result<Returned = unknown extends Result ? Json | undefined : Result>(
    id: string,
    options?: CallOptions,
  ): Promise<Jsonified<Returned>> {
    return super.result<Returned>(id, options);
  }

  /**
   * Sends an event to an item's `run.waitFor(name)`. An early event is stored until the item waits for it.
   * @returns false if the item is unknown, completed or cancelled
   */
  override send<Name extends keyof Events & string>(
    id: string,
    name: Name,
    event?: Events[Name],
    options?: SendOptions,
  ): Promise<boolean> {
    return super.send(id, name, event, options);
  }

  /**
   * Sends an event to the run with this id, and starts one if there is none, or if it has completed or was
   * cancelled. If the run ends without reading the event, the id's next run gets it. A failed run stores it for its retry.
   * @throws QuorateError `step-limit` if the run's inbox is full, `tenant-full`, `item-exists`, `native-store-required`
   */
  sendOrStart<Name extends keyof Events & string>(
    id: string,
    name: Name,
    event: Events[Name],
    options: SendOrStartOptions<Given>,
  ): Promise<SendOutcome> {
    return this.sendOrStartRun([id, name, event ?? null], options ?? {});
  }
}
