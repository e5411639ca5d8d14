/**
 * A small state in one key that many processes change, each by what it was. What one process wants
 * while a write is under way is done with the next one, all together; and since it remembers the
 * state, a change takes one question to the cluster as long as nobody else is quicker. Where somebody
 * always is, they take turns.
 */
import { QuorateError } from '../../base/errors.ts';
import { checkOptions } from '../../base/known-options.ts';
import { deleteRequest, putRequest, rangeRequest } from '../../mvcc/make-request.ts';
import type { KeyValue } from '../../mvcc/request.ts';
import { keyBytes } from '../key-layout.ts';
import { decoded } from '../keys/formats.ts';
import { type CallOptions, callOptionNames, Wait } from '../runtime/asking.ts';
import type { Core } from '../runtime/core.ts';
import { unchanged } from '../runtime/writer.ts';
import { Turns } from './turns.ts';

/** What a step makes of the state; the very same object: nothing. */
export interface Stepped<State, Result> {
  readonly state: State | undefined;
  readonly result: Result;
}

/** What a cell holds, and how. */
export interface CellKind<State> {
  encode(state: State): Uint8Array;
  /** Throws where the bytes are no such state. */
  decode(bytes: Uint8Array): State;
  /** For how long the state is of use; undefined: for good. */
  keptMs?(state: State): number | undefined;
}

/** The state as it was at a revision; 0: there was none. */
interface Known<State> {
  readonly state: State | undefined;
  readonly revision: number;
}

interface Pending<State> {
  /** May be called again, on another state. */
  step(state: State | undefined): State | undefined;
  settle(): void;
  fail(error: unknown): void;
  progress: 'waits' | 'begun' | 'withdrawn';
}

export class Cell<State> {
  readonly #core: Core;
  readonly #key: string;
  readonly #kind: CellKind<State>;
  readonly #turns: Turns;
  #pending: Pending<State>[] = [];
  #busy = false;
  #known: Known<State> | undefined;

  constructor(core: Core, key: string, kind: CellKind<State>) {
    this.#core = core;
    this.#key = key;
    this.#kind = kind;
    this.#turns = new Turns(core.asking, key);
  }

  /** Whether nothing is under way. */
  get idle(): boolean {
    return !this.#busy;
  }

  /** Changes the state. `step` may run several times: it shall do nothing else, and not throw. */
  async change<Result>(
    step: (state: State | undefined) => Stepped<State, Result>,
    options: CallOptions = {},
  ): Promise<Result> {
    checkOptions(options, callOptionNames);
    const { asking } = this.#core;
    const wait = new Wait(asking, { ...options, timeoutMs: options.timeoutMs ?? asking.timeoutMs });
    // Nothing is begun for who cannot wait for it.
    if (wait.isOver) return wait.fail();
    let stepped: Stepped<State, Result> | undefined;
    const pending: Pending<State> = {
      step: (state) => {
        stepped = step(state);
        return stepped.state;
      },
      settle: () => {},
      fail: () => {},
      progress: 'waits',
    };
    const settled = new Promise<void>((resolve, reject) => {
      pending.settle = resolve;
      pending.fail = reject;
    });
    this.#pending.push(pending);
    if (!this.#busy) void this.#work();
    try {
      await wait.for(settled);
      return stepped!.result;
    } catch (error) {
      if (error !== wait.over || !(error instanceof QuorateError)) throw error;
      const maybeApplied = pending.progress === 'begun';
      pending.progress = 'withdrawn';
      throw new QuorateError(error.code, error.message, { maybeApplied, cause: error.cause });
    } finally {
      wait.end();
    }
  }

  /** Does what is wanted, until nothing is. */
  async #work(): Promise<void> {
    this.#busy = true;
    // What is wanted in the same turn is done together.
    await Promise.resolve();
    while (this.#pending.length > 0) {
      await this.#turns.free;
      const batch = this.#pending.splice(0).filter(({ progress }) => progress === 'waits');
      for (const pending of batch) pending.progress = 'begun';
      try {
        await this.#take(batch);
        for (const pending of batch) pending.settle();
      } catch (error) {
        this.#known = undefined;
        for (const pending of batch) pending.fail(error);
      }
    }
    this.#busy = false;
  }

  async #take(steps: readonly Pending<State>[]): Promise<void> {
    // That nothing has to be written must not rest on what is merely remembered.
    for (let isFresh = false; ; isFresh = true) {
      const known = this.#known ?? (await this.#read());
      let { state } = known;
      for (const { step } of steps) state = step(state);
      if (state !== known.state) {
        if (await this.#write(state, known.revision)) return;
      } else if (isFresh) return;
      else this.#known = await this.#read();
    }
  }

  async #read(): Promise<Known<State>> {
    const { asking } = this.#core;
    const request = rangeRequest(this.#key);
    const { kvs } = await asking.ask({}, (limits) => asking.home.range(request, limits));
    return this.#found(kvs[0]);
  }

  /** @returns whether it is written; otherwise somebody was quicker, and what he left is known */
  async #write(state: State | undefined, revision: number): Promise<boolean> {
    const { asking, writer, expiry } = this.#core;
    const key = keyBytes(this.#key);
    const keptMs = state === undefined ? undefined : this.#kind.keptMs?.(state);
    const lease = keptMs === undefined ? 0n : await expiry.atLeast(keptMs);
    const operation =
      state === undefined
        ? deleteRequest(key)
        : putRequest(key, this.#kind.encode(state), { lease });
    const sentMs = asking.clock.monotonicMs();
    const written = await writer.write({}, (session) => ({
      compare: [unchanged(key, revision)],
      operations: [this.#turns.taken, operation],
      otherwise: [rangeRequest(key), ...this.#turns.wish(session)],
    }));
    const [found = []] = written.found;
    if (written.succeeded) {
      this.#turns.won(found);
      this.#known = { state, revision: state === undefined ? 0 : written.revision };
    } else {
      this.#turns.lost(asking.clock.monotonicMs() - sentMs);
      this.#known = await this.#found(found[0]);
    }
    return written.succeeded;
  }

  async #found(kv: KeyValue | undefined): Promise<Known<State>> {
    if (kv === undefined) return { state: undefined, revision: 0 };
    const state = await decoded(this.#kind, this.#key, kv.value);
    return { state, revision: kv.modRevision };
  }
}
