/** The streams port of one simulated process. There is no TLS in a simulated world. */
import { assert } from '../base/assert.ts';
import { type ErrorCode, QuorateError } from '../base/errors.ts';
import type { Answer, Cancel, Done } from '../ports/callbacks.ts';
import { timerDelayMsMax } from '../ports/clock.ts';
import {
  type Address,
  type ConnectOptions,
  connectionsMaxDefault,
  type Listener,
  type ListenerEvents,
  type ListenOptions,
  type OwnAddress,
  type Stream,
  type Streams,
} from '../ports/streams.ts';
import type { EventTicket } from './event-heap.ts';
import type { HostSockets } from './host-sockets.ts';
import { type Breakable, type Host, isLoopback, type SimNetwork } from './network.ts';
import type { SimProcess } from './sim-process.ts';
import { SimStream } from './sim-stream.ts';

/** The retransmission interval of the connection handshake. */
const retryMs = 1_000;

/** The first local port for outgoing connections, and the size of the range. */
const localPortMin = 10_000;
const localPorts = 20_000;

/** A node whose processes listen and connect. */
export interface StreamEndpoint extends Host {
  readonly hasPower: boolean;
  readonly streamListeners: HostSockets<SimListener>;
  /** The open stream ends of the node's process. */
  readonly streams: Set<SimStream>;
}

/** See {@link Streams}. */
export class SimStreams implements Streams {
  readonly #network: SimNetwork;
  readonly #host: StreamEndpoint;
  readonly #process: SimProcess;
  #connections = 0;

  constructor(network: SimNetwork, host: StreamEndpoint, process: SimProcess) {
    this.#network = network;
    this.#host = host;
    this.#process = process;
  }

  listen(options: ListenOptions, events: ListenerEvents, callback: Answer<Listener>): void {
    if (!this.#process.calls()) return;
    this.#process.plan(0, 'streams: listen', () => {
      if (options.tls !== undefined) {
        callback(noTls());
        return;
      }
      const [ip] = this.#network.resolve(options.address.host);
      if (ip === undefined) {
        callback(failure('name-not-resolved', `unknown host ${options.address.host}`));
        return;
      }
      const listener = new SimListener(this.#host, this.#process, options, events);
      const address = { host: ip, port: options.address.port };
      const bound = this.#host.streamListeners.bind(address, listener);
      if (!(bound instanceof QuorateError)) listener.address = bound;
      callback(bound instanceof QuorateError ? bound : listener);
    });
  }

  connect(options: ConnectOptions, callback: Answer<Stream>): Cancel {
    const { timeoutMs } = options;
    assert(
      timeoutMs >= 1 && timeoutMs <= timerDelayMsMax,
      () => `invalid timeout: ${timeoutMs} ms`,
    );
    if (!this.#process.calls()) return () => {};
    const localPort = localPortMin + (this.#connections++ % localPorts);
    const attempt = new ConnectAttempt(
      this.#network,
      this.#host,
      this.#process,
      options,
      localPort,
      callback,
    );
    attempt.begin();
    return () => attempt.cancel();
  }

  ownAddresses(): readonly OwnAddress[] {
    return [{ network: 'eth0', host: this.#host.ip }];
  }

  resolve(host: string, callback: Answer<readonly string[]>): void {
    if (!this.#process.calls()) return;
    this.#process.plan(0.1, 'streams: resolve', () => {
      const found = this.#network.resolve(host);
      callback(found.length > 0 ? found : failure('name-not-resolved', `unknown host ${host}`));
    });
  }
}

/** See {@link Listener}. */
export class SimListener implements Listener {
  address: Address = { host: '', port: 0 };
  readonly #host: StreamEndpoint;
  readonly #process: SimProcess;
  readonly #options: ListenOptions;
  readonly #events: ListenerEvents;
  #connections = 0;
  #closed = false;

  constructor(
    host: StreamEndpoint,
    process: SimProcess,
    options: ListenOptions,
    events: ListenerEvents,
  ) {
    this.#host = host;
    this.#process = process;
    this.#options = options;
    this.#events = events;
  }

  reload(): void {
    throw noTls();
  }

  close(done: Done): void {
    assert(!this.#closed, 'this listener is closed');
    this.#closed = true;
    if (!this.#process.calls()) return;
    this.#host.streamListeners.free(this.address.port);
    this.#process.plan(0, 'streams: listener closed', () => done(null));
  }

  /** Creates the listener's end of an incoming connection. */
  accept(
    network: SimNetwork,
    client: { host: StreamEndpoint; address: Address },
    at: Address,
    onEndClosed: () => void,
  ): SimStream {
    const end = {
      network,
      host: this.#host,
      process: this.#process,
      local: at,
      limits: this.#options,
      forget: (stream: SimStream) => {
        this.#connections--;
        this.#host.streams.delete(stream);
        onEndClosed();
      },
    };
    const stream = new SimStream(end, client);
    this.#host.streams.add(stream);
    this.#connections++;
    return stream;
  }

  /** Hands a stream to the program. */
  deliver(stream: SimStream): void {
    this.#process.receive('streams: accepted', () => {
      if (stream.over) return;
      const connectionsMax = this.#options.connectionsMax ?? connectionsMaxDefault;
      if (this.#closed || this.#connections > connectionsMax) {
        stream.reject();
        if (this.#closed) return;
        const message = `the limit of ${connectionsMax} connections is reached`;
        this.#events.refused?.(failure('too-many-connections', message), stream.remote);
        return;
      }
      this.#events.accepted(stream);
      stream.opened();
    });
  }
}

/** One attempt to connect. */
class ConnectAttempt {
  readonly #network: SimNetwork;
  readonly #host: StreamEndpoint;
  readonly #process: SimProcess;
  readonly #options: ConnectOptions;
  readonly #localPort: number;
  readonly #callback: Answer<Stream>;
  #settled = false;
  #timeout: EventTicket | null = null;

  constructor(
    network: SimNetwork,
    host: StreamEndpoint,
    process: SimProcess,
    options: ConnectOptions,
    localPort: number,
    callback: Answer<Stream>,
  ) {
    this.#network = network;
    this.#host = host;
    this.#process = process;
    this.#options = options;
    this.#localPort = localPort;
    this.#callback = callback;
  }

  begin(): void {
    const { address, tls, timeoutMs } = this.#options;
    this.#timeout = this.#process.plan(timeoutMs, 'streams: timeout', () => {
      this.#settle(failure('connection-timeout', `${address.host} did not respond in time`));
    });
    const [ip] = this.#network.resolve(address.host);
    if (tls !== undefined || ip === undefined) {
      const reason =
        tls === undefined ? failure('name-not-resolved', `unknown host ${address.host}`) : noTls();
      this.#process.plan(0.1, 'streams: cannot connect', () => this.#settle(reason));
      return;
    }
    this.#sendRequest(ip, 0);
  }

  cancel(): void {
    this.#settled = true;
    if (this.#timeout !== null) this.#network.scheduler.cancel(this.#timeout);
  }

  #settle(result: SimStream | QuorateError): void {
    if (this.#settled) return;
    this.cancel();
    this.#callback(result);
    if (result instanceof SimStream) result.opened();
  }

  /** Sends the connection request, and retries while the target is unreachable. */
  #sendRequest(ip: string, delayMs: number): void {
    const target = this.#network.hostAt(this.#host, ip) as StreamEndpoint | undefined;
    if (target === undefined) return;
    const latencyMs = this.#network.delayMs(this.#network.faultsBetween(this.#host, target));
    this.#network.scheduler.plan(delayMs + latencyMs, null, 'stream: ask', () => {
      if (this.#settled || !this.#process.alive) return;
      const reached = target.hasPower && this.#network.reaches(this.#host.name, target.name);
      if (!reached) this.#sendRequest(ip, retryMs);
      else this.#arrive(target, { host: ip, port: this.#options.address.port });
    });
  }

  #arrive(target: StreamEndpoint, at: Address): void {
    const listener = target.streamListeners.at(at.host, at.port);
    if (listener === undefined) {
      const refused = failure('connection-refused', `nothing listens at ${at.host}:${at.port}`);
      this.#sendResponse(target, () => this.#settle(refused));
      return;
    }
    const isLocal = isLoopback(at.host);
    const local = { host: isLocal ? '127.0.0.1' : this.#host.ip, port: this.#localPort };
    let ends = 2;
    const onEndClosed = (): void => {
      if (--ends === 0) this.#network.streamClosed(breakable);
    };
    const client = { host: this.#host, address: local };
    const theirs = listener.accept(this.#network, client, at, onEndClosed);
    const ours = this.#ourEnd(local, { host: target, address: at }, onEndClosed);
    SimStream.join(ours, theirs);
    const breakable: Breakable = {
      hosts: [this.#host, target],
      reset: () => {
        for (const end of [ours, theirs])
          end.fail('connection-reset', 'the connection was reset by the network');
      },
    };
    this.#network.streamOpened(breakable);
    listener.deliver(theirs);
    this.#sendResponse(target, () => {
      if (this.#settled) ours.orphan();
      else if (!ours.over) this.#settle(ours);
      else
        this.#settle(
          failure('connection-reset', 'the connection closed before it was established'),
        );
    });
  }

  #ourEnd(
    local: Address,
    other: { host: StreamEndpoint; address: Address },
    onEndClosed: () => void,
  ): SimStream {
    const end = {
      network: this.#network,
      host: this.#host,
      process: this.#process,
      local,
      limits: this.#options,
      forget: (stream: SimStream) => {
        this.#host.streams.delete(stream);
        onEndClosed();
      },
    };
    const stream = new SimStream(end, other);
    this.#host.streams.add(stream);
    return stream;
  }

  /** Delivers the response to the client, retrying while the link is blocked. */
  #sendResponse(target: StreamEndpoint, arrive: () => void): void {
    const delayMs = this.#network.delayMs(this.#network.faultsBetween(target, this.#host));
    const deliver = (): void => {
      if (this.#network.reaches(target.name, this.#host.name)) {
        this.#process.receive('streams: connected', arrive);
      } else if (!this.#settled && this.#process.alive) {
        this.#network.scheduler.plan(retryMs, null, 'stream: answer', deliver);
      }
    };
    this.#network.scheduler.plan(delayMs, null, 'stream: answer', deliver);
  }
}

function failure(code: ErrorCode, message: string): QuorateError {
  return new QuorateError(code, message);
}

function noTls(): QuorateError {
  return failure('tls-failed', 'the simulator does not support TLS');
}
