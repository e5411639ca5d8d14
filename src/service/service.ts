/** Runs the stages of stage.ts: starts a service, and ends its process. */
import { whenFired } from '../base/cancel-signal.ts';
import { QuorateError } from '../base/errors.ts';
import { checkListener, wrongValue } from '../base/known-options.ts';
import type { Server } from '../platform/http/node-types.ts';
import { listen } from '../platform/http/service-server.ts';
import type { HostProcess } from '../platform/process/host-process.ts';
import type { Cancel } from '../ports/callbacks.ts';
import type { Clock } from '../ports/clock.ts';
import type { Logger } from '../ports/logger.ts';
import { after } from '../ports/sleep.ts';
import type { Store } from '../store/store.ts';
import { type Deadlines, exitAfterMs } from './deadlines.ts';
import { FrontDoor, type ServiceListener } from './front-door.ts';
import { isAbort } from './is-abort.ts';
import type { ServiceSettings } from './options.ts';
import { Shutdown } from './shutdown.ts';
import { nextStage, type Stage, type StopReason, stopOf } from './stage.ts';

/** What the callback of `runService()` gets. */
export interface ServiceContext<Opened = Store> {
  /** The open store. The service closes it. */
  readonly store: Opened;
  /** The HTTP server, for WebSockets and timeouts. It is listening, if there is a `port`. */
  readonly server: Server;
  /** Fires when the shutdown begins. Use it to cancel the start and to end streams, but not for workers. */
  readonly signal: AbortSignal;
  /**
   * Registers how to close a dependency, such as a database. Hooks run in reverse order, after requests and
   * handlers have ended or were signalled, and before the store closes.
   */
  onClose(hook: () => unknown): void;
}

/** Sets the application up. It returns a request listener, or nothing in a worker. */
export type StartService<Opened = Store> = (
  context: ServiceContext<Opened>,
  // biome-ignore lint/suspicious/noConfusingVoidType: a worker's callback has no return statement.
) => ServiceListener | void | Promise<ServiceListener | void>;

export interface ServicePorts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly host: HostProcess;
  openStore(options: ServiceSettings['store']): Promise<Store>;
}

const slowStartMs = 30_000;

export class Service {
  readonly #ports: ServicePorts;
  readonly #settings: ServiceSettings;
  readonly #door: FrontDoor;
  readonly #abortOpening = new AbortController();
  readonly #stopping = new AbortController();
  readonly #hooks: (() => unknown)[] = [];
  /** Undoes what would outlast a failed start. */
  readonly #undo: Cancel[] = [];
  #stage: Stage = 'listening';
  /** Resolves to undefined if no store has opened. */
  #opened: Promise<Store | undefined> = Promise.resolve(undefined);
  #stopped: Promise<void> | undefined;
  #hasFailed = false;

  constructor(ports: ServicePorts, settings: ServiceSettings) {
    this.#ports = ports;
    this.#settings = settings;
    this.#door = new FrontDoor(ports);
  }

  /** Resolves when it serves, and rejects after a failed start. If it is stopped first, it never settles. */
  async run(start: StartService): Promise<void> {
    const stop = (): void => void this.#stop('signal');
    this.#undo.push(this.#ports.host.onStopSignal(stop));
    this.#undo.push(whenFired([this.#settings.store.signal ?? undefined], stop));
    try {
      if (await this.#start(start)) return;
    } catch (err) {
      if (this.#stage !== 'stopping') {
        await this.#stop('start-failed', err);
        throw err;
      }
      const level = isAbort(err) ? 'debug' : 'warn';
      this.#ports.logger[level]({ err }, 'the start failed after the shutdown had begun');
    }
    // The process is about to exit, and the code after `await runService()` must not run.
    return new Promise(() => {});
  }

  /** Resolves to whether it serves. */
  async #start(start: StartService): Promise<boolean> {
    const { address, store: options } = this.#settings;
    if (address !== undefined) await listen(this.#door.server, address);
    if (!this.#finishStage()) return false;

    const opening = this.#ports.openStore({ ...options, signal: this.#abortOpening.signal });
    this.#opened = opening.catch(() => undefined);
    const store = await opening;
    if (!this.#finishStage()) return false;
    void store.closed.then(() => this.#stop('store-closed'));

    const listener = await this.#call(start, store);
    if (!this.#finishStage()) return false;
    this.#door.open(store, listener);
    return true;
  }

  /** Returns whether the start goes on. */
  #finishStage(): boolean {
    this.#stage = nextStage(this.#stage);
    return this.#stage !== 'stopping';
  }

  async #call(start: StartService, store: Store): Promise<ServiceListener | undefined> {
    const { clock, logger } = this.#ports;
    const cancelWarning = after(clock, slowStartMs, () =>
      logger.warn(
        { waitedMs: slowStartMs },
        'not ready, because the callback of runService() has not returned: do not await or return work() or lead() in it',
      ),
    );
    this.#undo.push(cancelWarning);
    const { server } = this.#door;
    const listenersBefore = server.listenerCount('request');
    const listener = await start({
      store,
      server,
      signal: this.#stopping.signal,
      onClose: (hook) => {
        checkListener(hook);
        this.#hooks.push(hook);
      },
    });
    cancelWarning();
    // Both it and the front door would respond, which throws and ends the process.
    if (listener === undefined && server.listenerCount('request') > listenersBefore) {
      const text =
        "the callback of runService() added a 'request' listener to the server: return it instead";
      throw new QuorateError('invalid-config', text);
    }
    if (listener === undefined) return undefined;
    if (typeof listener !== 'function')
      throw wrongValue("the callback's result", listener, 'a request listener, or nothing');
    if (this.#settings.address === undefined && !server.listening)
      throw wrongValue('port', undefined, 'set, because the callback returns a request listener');
    return listener;
  }

  #stop(reason: StopReason, cause?: unknown): Promise<void> | undefined {
    const stop = stopOf(this.#stage, reason);
    if (stop === undefined) return this.#stopped;
    this.#stage = 'stopping';
    const { clock, host, logger } = this.#ports;
    const deadlines = { ...this.#settings.deadlines, ...(!stop.drains && { drainMs: 0 }) };
    const delayMs = stop.drains ? this.#settings.shutdownDelayMs : 0;
    const waitedMs = delayMs + exitAfterMs(deadlines);
    this.#undo.push(
      host.onUncaught((err) => this.#fail(err, 'an uncaught error occurred during the shutdown')),
      after(clock, waitedMs, () => {
        logger.error(
          { waitedMs, err: cause },
          "exiting although the store has not closed: if it needs longer, raise `cluster.leaveTimeoutMs` and the platform's grace period",
        );
        host.exit(1);
      }),
    );
    if (stop.abortsOpening) this.#abortOpening.abort();
    this.#stopped = this.#shutDown(deadlines, delayMs).then(() => {
      if (stop.exitCode !== undefined) host.exit(this.#hasFailed ? 1 : stop.exitCode);
      for (const undo of this.#undo) undo();
      this.#door.close();
      this.#door.server.closeAllConnections();
    });
    return this.#stopped;
  }

  async #shutDown(deadlines: Deadlines, delayMs: number): Promise<void> {
    const { requests } = this.#door;
    if (delayMs === 0) this.#door.close();
    const store = await this.#opened;
    if (store === undefined) return;
    const shutdown = new Shutdown(store, this.#ports.clock, deadlines);
    if (delayMs > 0) {
      await shutdown.delay(delayMs);
      this.#door.close();
    }
    const stopped = shutdown.stopWork(deadlines, {
      requestsEnded: () => this.#door.answered(),
      drain: () => requests.ended(),
    });
    // After the vote is on its way, because the application's listeners may block.
    this.#stopping.abort();
    await stopped;
    this.#door.dropConnections();
    await shutdown.untilDeadline(this.#runHooks());
    if (!(await shutdown.tryClose())) this.#hasFailed = true;
  }

  async #runHooks(): Promise<void> {
    for (let hook = this.#hooks.pop(); hook !== undefined; hook = this.#hooks.pop()) {
      try {
        await hook();
      } catch (err) {
        this.#fail(err, 'a hook of onClose() failed');
      }
    }
  }

  #fail(err: unknown, message: string): void {
    this.#hasFailed = true;
    this.#ports.logger.error({ err }, message);
  }
}
