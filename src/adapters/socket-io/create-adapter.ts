/** A Socket.IO cluster adapter on a store's topic or channel. */

import { checkNumber } from '../../base/check-number.ts';
import { QuorateError } from '../../base/errors.ts';
import { type NamesOf, readOptions, wrongValue } from '../../base/known-options.ts';
import { nodeSealedBoxes } from '../../platform/crypto/node-sealed-box.ts';
import { timerDelayMsMax } from '../../ports/clock.ts';
import { type Retention, retentionNames } from '../../store/runtime/retention.ts';
import type { Store } from '../../store/store.ts';
import { bytes } from '../../store/values/formats.ts';
import { QuorateAdapter } from './adapter.ts';
import { type AnyEvents, Emitter, type EventMap } from './emitter.ts';
import { type Medium, Router } from './router.ts';

export type { AnyEvents, Emitter, EventMap } from './emitter.ts';

/** Options of `createAdapter()`. Use the same ones on every instance. */
export interface AdapterOptions {
  /** Servers with the same topic form one cluster. Default `socket.io`. */
  readonly topic?: string;
  /**
   * With false, events use a channel: they reach no disk or bucket, and a failover can lose some. That
   * excludes connection state recovery, and servers that differ in it form separate clusters. Default true.
   */
  readonly durable?: boolean;
  /** Retention of the topic, whose entries are batches of events. Default 100,000, one hour and 32 MiB. */
  readonly keep?: Retention;
  /** Where sessions are stored for connection state recovery. Default `<topic>/session/`. */
  readonly sessionKeyPrefix?: string;
  /** How long the store may be unresponsive before operations fail. Default 4,000. */
  readonly timeoutMs?: number;
  /** Milliseconds between a server's heartbeats, if it has to send them. Default 5,000. */
  readonly heartbeatInterval?: number;
  /** Milliseconds after which the others stop waiting for a silent server. Default 10,000. */
  readonly heartbeatTimeout?: number;
}

/** What `io.adapter()` takes. The adapter's type is inferred from the installed Socket.IO. */
export type AdapterFactory = <Adapter>(nsp: {
  readonly name: string;
  readonly adapter: Adapter;
}) => Adapter;

const optionNames: NamesOf<AdapterOptions> = {
  topic: 'text',
  durable: 'boolean',
  keep: retentionNames,
  sessionKeyPrefix: 'text',
  timeoutMs: 'number',
  heartbeatInterval: 'number',
  heartbeatTimeout: 'number',
};
const topicDefault = 'socket.io';
const timeoutMsDefault = 4_000;
const keptBatchesDefault = 100_000;

/**
 * Connects the Socket.IO servers of all instances that share a store.
 *
 * @throws QuorateError `invalid-config`, `invalid-name`
 *
 * @example
 * ```ts
 * import { createAdapter } from 'quorate/socket.io';
 * import { memoryStore } from 'quorate/store';
 * import { Server } from 'socket.io';
 *
 * const io = new Server({ adapter: createAdapter(memoryStore()) });
 * io.to('kitchen').emit('order', 42);
 * ```
 */
export function createAdapter(store: Store, options: AdapterOptions = {}): AdapterFactory {
  options = readOptions(options, optionNames);
  const {
    topic = topicDefault,
    sessionKeyPrefix = `${topic}/session/`,
    timeoutMs = timeoutMsDefault,
    heartbeatInterval = 5_000,
    heartbeatTimeout = 10_000,
  } = options;
  checkNumber('heartbeatInterval', heartbeatInterval, { min: 1, max: timerDelayMsMax });
  checkNumber('heartbeatTimeout', heartbeatTimeout, { min: heartbeatInterval });
  const init = {
    router: routerOf(store, options, heartbeatTimeout),
    core: store.core,
    boxes: nodeSealedBoxes,
    sessions: store.keyspace(sessionKeyPrefix, bytes),
    timeoutMs,
    heartbeat: { heartbeatInterval, heartbeatTimeout },
  };
  // Socket.IO calls it with `new`, so it cannot be an arrow function.
  return function adapterFor(nsp) {
    if (options.durable === false && Object(nsp).server?.opts?.connectionStateRecovery) {
      const text =
        '`connectionStateRecovery` replays stored events, but `durable: false` stores none: remove one of the two';
      throw new QuorateError('invalid-config', text, { details: { setting: 'durable' } });
    }
    return new QuorateAdapter(nsp, init) as typeof nsp.adapter;
  };
}

/** Options of `createEmitter()`. Use the servers' `topic`, `durable` and `keep`. */
export type EmitterOptions = Pick<AdapterOptions, 'topic' | 'durable' | 'keep' | 'timeoutMs'>;

/**
 * Sends to the clients of the servers that use `createAdapter()`, from a script or a worker. It
 * reads nothing from the topic and keeps no process alive.
 *
 * @throws QuorateError `invalid-config`, `invalid-name`
 *
 * @example
 * ```ts
 * import { createEmitter } from 'quorate/socket.io';
 * import { memoryStore } from 'quorate/store';
 *
 * await createEmitter(memoryStore()).to('kitchen').emit('order', 42);
 * ```
 */
export function createEmitter<Events extends EventMap<Events> = AnyEvents>(
  store: Store,
  options: EmitterOptions = {},
): Emitter<Events> {
  // Accept the adapter's options too, so that one object can serve both functions.
  options = readOptions(options, optionNames);
  return new Emitter(routerOf(store, options, 0).bus);
}

function routerOf(store: Store, options: EmitterOptions, heartbeatTimeout: number): Router {
  if (typeof store?.topic !== 'function') throw wrongValue('store', store, 'an open store');
  const { topic = topicDefault, timeoutMs = timeoutMsDefault } = options;
  checkNumber('timeoutMs', timeoutMs, { min: 1 });
  const keep = { count: keptBatchesDefault, ...options.keep };
  const medium: Medium =
    options.durable === false
      ? { isDurable: false, channel: store.channel(topic, bytes) }
      : { isDurable: true, topic: store.topic(topic, bytes, { keep }) };
  return new Router(store.core, medium, { timeoutMs, heartbeatTimeout });
}
