/** Routes the bus's messages and failures to the adapters of this instance's namespaces. */
import { MessageType } from 'socket.io-adapter';
import { QuorateError } from '../../../base/errors.ts';
import type { Core } from '../../runtime/core.ts';
import type { Topic } from '../../topics/topic.ts';
import { Bus, type BusListener, type BusMessage, type PastBatch } from './bus.ts';
import { Discovery } from './discovery.ts';

const warnEveryMs = 30_000;

export class Router implements BusListener {
  readonly bus: Bus;
  readonly discovery: Discovery;
  readonly #core: Core;
  readonly #heartbeatTimeoutMs: number;
  readonly #adapters = new Map<string, Set<BusListener>>();
  /** Live adapters by id, so that a namespace created later knows its peers from the start. */
  readonly #peers = new Map<string, { readonly nsp: string; readonly seenMs: number }>();
  readonly #warnedMs = new Map<string, number>();

  constructor(
    core: Core,
    topic: Topic<Uint8Array>,
    options: { readonly timeoutMs: number; readonly heartbeatTimeout: number },
  ) {
    this.#core = core;
    this.#heartbeatTimeoutMs = options.heartbeatTimeout;
    this.discovery = new Discovery(core.clock, options.heartbeatTimeout);
    this.bus = new Bus(core, topic, options.timeoutMs, this);
  }

  add(nsp: string, adapter: BusListener): void {
    this.#adapters.set(nsp, (this.#adapters.get(nsp) ?? new Set<BusListener>()).add(adapter));
    this.bus.subscribe();
    this.#forgetSilentPeers();
    for (const [uid, peer] of this.#peers)
      if (peer.nsp === nsp) adapter.received({ type: MessageType.HEARTBEAT, uid, nsp }, '');
  }

  remove(nsp: string, adapter: BusListener): void {
    const adapters = this.#adapters.get(nsp);
    if (adapters?.delete(adapter) && adapters.size === 0) this.#adapters.delete(nsp);
    if (this.#adapters.size === 0) this.bus.unsubscribe();
  }

  received(message: BusMessage, offset: string): void {
    const { type, uid, nsp } = message;
    if (!this.#peers.has(uid)) this.#forgetSilentPeers();
    if (type === MessageType.ADAPTER_CLOSE) this.#peers.delete(uid);
    else this.#peers.set(uid, { nsp, seenMs: this.#core.clock.monotonicMs() });
    for (const adapter of this.#adapters.get(nsp) ?? [])
      this.guard(() => adapter.received(message, offset));
    this.discovery.heard(message);
  }

  recalled(batch: PastBatch): void {
    this.discovery.recall(batch);
  }

  failed(err: unknown): void {
    const { clock, logger } = this.#core;
    const code = err instanceof QuorateError ? err.code : '';
    const nowMs = clock.monotonicMs();
    const warns =
      code !== 'closing' && nowMs - (this.#warnedMs.get(code) ?? -warnEveryMs) >= warnEveryMs;
    if (warns) this.#warnedMs.set(code, nowMs);
    logger[warns ? 'warn' : 'debug'](
      { err },
      'the Socket.IO adapter could not exchange a message with the other instances',
    );
    this.#forEach((adapter) => adapter.failed(err));
  }

  resumed(): void {
    this.#forEach((adapter) => adapter.resumed());
  }

  fellBehind(): void {
    this.#forEach((adapter) => adapter.fellBehind());
  }

  /** An exception in the application's listener must not stop the delivery of other messages. */
  guard(callListeners: () => void): void {
    try {
      callListeners();
    } catch (err) {
      this.#core.logger.error({ err }, 'a Socket.IO listener threw an exception');
    }
  }

  #forEach(notify: (adapter: BusListener) => void): void {
    for (const adapters of this.#adapters.values())
      for (const adapter of adapters) this.guard(() => notify(adapter));
  }

  #forgetSilentPeers(): void {
    const oldestMs = this.#core.clock.monotonicMs() - this.#heartbeatTimeoutMs;
    for (const [uid, { seenMs }] of this.#peers) if (seenMs < oldestMs) this.#peers.delete(uid);
  }
}
