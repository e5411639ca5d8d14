/**
 * Handles SIGTERM and SIGINT from the moment that the module opens a store, because Nest's shutdown hooks
 * can be enabled only later, or not at all.
 *
 * If the process has no other listener, the signal would have ended it: the stores close, and then it does.
 * Otherwise the application decides when to exit, and the module only makes sure that the stores close.
 */

import { CancelController } from '../../base/cancel-signal.ts';
import { NodeClock } from '../../platform/node-clock.ts';
import {
  endBySignal,
  hostProcess,
  isHandledElsewhere,
  type StopSignal,
} from '../../platform/process/host-process.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import { after, sleep } from '../../ports/sleep.ts';
import { deadlinesOf, exitAfterMs, type StatedDeadlines } from '../../service/deadlines.ts';
import { acrossCopies } from '../../store/runtime/across-copies.ts';
import type { Store } from '../../store/store.ts';

/** The application that uses a store. */
export interface Application {
  readonly drainMs: number;
  /** Gives the vote away. */
  retire(): void;
  /** Stops the work at once, and closes the store by a deadline. Does nothing if the shutdown has begun. */
  stopWorkNow(): void;
  /** Drains and closes the store without Nest's hooks. Never rejects. */
  shutDown(): Promise<void>;
}

export const applications = new WeakMap<Store, Application>();

const clock = new NodeClock();
const guards = new Set<Guard>();
/** The copies of this module that listen. None of them is the application's listener. */
const listening = acrossCopies('nestSignals', () => new Set<object>());
let unlisten: Cancel = () => {};
/** The signal that will end the process once every store has closed. */
let endingBy: StopSignal | undefined;

/** Opens a store, and guards it until it has closed. @param cancel aborts the opening */
export function guarded(
  open: () => Promise<Store>,
  cancel: AbortController,
  stated: StatedDeadlines,
): Promise<Store> {
  const opening = open();
  const guard = new Guard(opening, cancel, stated);
  if (guards.size === 0) unlisten = hostProcess.onStopSignal(onSignal);
  listening.add(guards);
  guards.add(guard);
  guard.ended.subscribe(() => {
    guards.delete(guard);
    if (guards.size === 0) stopListening();
  });
  // Nest would report the aborted start as a failure, and by default dump core.
  return opening.catch((error) => (endingBy ? new Promise(() => {}) : Promise.reject(error)));
}

/** Nest raises the signal again after its hooks, which must then find no listener. */
function stopListening(): void {
  unlisten();
  listening.delete(guards);
  if (endingBy !== undefined && listening.size === 0) endBySignal(endingBy);
}

function onSignal(signal: StopSignal): void {
  if (endingBy !== undefined) return;
  if (isHandledElsewhere(signal, listening.size)) {
    for (const guard of guards) void guard.expectShutdown();
    return;
  }
  endingBy = signal;
  const waitMs = Math.max(...[...guards].map((guard) => guard.exitAfterMs));
  after(clock, waitMs, stopListening);
  for (const guard of guards) void guard.shutDown();
}

class Guard {
  /** Fires when the store has closed, or has failed to open. */
  readonly ended = new CancelController();
  readonly #opened: Promise<Store | undefined>;
  readonly #cancel: AbortController;
  readonly #stated: StatedDeadlines;
  #store: Store | undefined;

  constructor(opening: Promise<Store>, cancel: AbortController, stated: StatedDeadlines) {
    this.#cancel = cancel;
    this.#stated = stated;
    // Nest receives the error.
    this.#opened = opening.catch(() => undefined);
    void this.#opened.then(async (store) => {
      this.#store = store;
      await store?.closed;
      // Without `cluster`, the member is still closing its files. Whoever closed it reports a failure.
      if (endingBy !== undefined) await Promise.allSettled([store?.close()]);
      this.ended.fire(undefined);
    });
  }

  get #application(): Application | undefined {
    return this.#store && applications.get(this.#store);
  }

  get #drainMs(): number {
    return this.#application?.drainMs ?? deadlinesOf(this.#stated).drainMs;
  }

  get exitAfterMs(): number {
    return exitAfterMs(deadlinesOf({ ...this.#stated, drainMs: this.#drainMs }));
  }

  /** The application's listener may wait before it calls `app.close()`, and may never get that far. */
  async expectShutdown(): Promise<void> {
    this.#application?.retire();
    await sleep(clock, this.#drainMs, [this.ended]);
    if (this.ended.aborted) return;
    if (this.#application === undefined) await this.shutDown();
    else this.#application.stopWorkNow();
  }

  async shutDown(): Promise<void> {
    if (this.#application !== undefined) return this.#application.shutDown();
    if (this.#store === undefined) this.#cancel.abort();
    const store = await this.#opened;
    await store
      ?.close()
      .catch((err: unknown) => store.core.logger.error({ err }, 'could not close the store'));
  }
}
