/** Both ends of a backend that is used over a channel, from another thread or process. */
import { type CancelSignal, whenFired } from '../../../base/cancel-signal.ts';
import { type HasHistory, KnownHistory } from '../../../cluster/replica/history.ts';
import type { RangeRequest, RangeResponse } from '../../../mvcc/request.ts';
import { onBeat } from '../../../ports/beats.ts';
import type { Cancel } from '../../../ports/callbacks.ts';
import {
  type AttemptLimits,
  type Backend,
  type BackendCall,
  type BackendPorts,
  type CallName,
  type CallResult,
  callNames,
  type MemberFault,
  type StoreMember,
} from '../backend.ts';
import { type VirtualClock, withDefaults } from '../defaults.ts';
import { describeMetrics, LiveRegistry, snapshotOf } from '../live-registry.ts';
import { proxyBackup, serveBackups } from './backups.ts';
import { ConsoleProxy } from './console-proxy.ts';
import { decodeKeyValues, encodeKeyValues } from './key-value-bytes.ts';
import type { MainChannel, WorkerChannel } from './protocol.ts';
import { proxyWatches, serveWatches } from './watches.ts';

const statusEveryMs = 250;

/** Serves the calls of {@link ProxyBackend}, and releases their resources when the channel ends. */
export function serveBackend(channel: WorkerChannel, backend: Backend & HasHistory): void {
  channel.serve({
    native: (request, limits) => backend.native(request, limits),
    members: (_, limits) => backend.members(limits),
    fault: (_, limits) => backend.fault(limits),
    isNeeded: () => backend.isNeeded(),
    flush: (canWait, limits) => backend.flush(limits, canWait === true),
    metrics: () => snapshotOf(backend.metricsRegistry),
  });
  for (const name of callNames.filter((each) => each !== 'range'))
    channel.serve({
      [name]: (input: never, limits: AttemptLimits) => backend.call(name, input, limits),
    });
  channel.serve({
    range: async (request, limits) => {
      const { kvs, ...response } = await backend.call('range', request, limits);
      return { ...response, bytes: encodeKeyValues(kvs) };
    },
  });
  serveBackups(channel, backend);
  serveWatches(channel, backend);
  const unfollow = LiveRegistry.follow(backend.metricsRegistry, (metrics) =>
    channel.notify('metricsAdded', describeMetrics(metrics)),
  );
  const unlisten = backend.history?.follow((history) => channel.notify('history', history));
  let cancel: Cancel;
  const reportStatus = (reportedObstacle: string, reportedName?: string): void => {
    const { obstacle, memberName, clock } = backend;
    if (obstacle !== reportedObstacle) channel.notify('obstacle', obstacle);
    if (memberName && memberName !== reportedName) channel.notify('memberName', memberName);
    cancel = onBeat(clock, statusEveryMs, () => reportStatus(obstacle, memberName));
  };
  reportStatus('');
  whenFired([channel.ended], () => {
    unfollow();
    unlisten?.();
    cancel();
  });
}

/** A member in another thread or process has no object here, and is neither etcd nor a client. */
type OfOtherKinds = 'served' | 'currentRevision' | 'alarm' | 'clusterStatus' | 'user';
/** The worker thread and the shared directory each replace those that apply to them. */
type AddedByOwner =
  'pollMs' | 'farewellMs' | 'renewInBackground' | 'leaseReads' | 'onEnd' | 'close';

/** Create it before the other end starts to serve. `ended` fires when that end has stopped. */
export class ProxyBackend
  extends withDefaults<VirtualClock | OfOtherKinds | AddedByOwner>()
  implements Backend
{
  readonly history = new KnownHistory();
  readonly watch: Backend['watch'];
  readonly #channel: MainChannel;
  readonly #consoleHost: ConsoleProxy;
  readonly #registry = new LiveRegistry(() =>
    this.#channel.call('metrics', undefined).catch((err: unknown) => {
      // The registry may be merged into the application's, whose scrape must not fail.
      this.logger.warn({ err }, "could not read the member's metrics");
      return [];
    }),
  );
  #obstacle = '';
  #memberName: string | undefined;

  constructor(channel: MainChannel, ports: BackendPorts, ended: CancelSignal) {
    super(ports);
    this.#channel = channel;
    this.#consoleHost = new ConsoleProxy(channel, ended, ports.logger);
    this.watch = proxyWatches(channel);
    channel.serve({
      history: (served) => void this.history.advance(served),
      metricsAdded: (metrics) => this.#registry.include(metrics),
      obstacle: (text) => {
        this.#obstacle = text;
      },
      memberName: (name) => {
        this.#memberName = name;
      },
    });
  }

  get consoleHost(): ConsoleProxy {
    return this.#consoleHost;
  }

  get metricsRegistry(): LiveRegistry {
    return this.#registry;
  }

  get memberName(): string | undefined {
    return this.#memberName;
  }

  get obstacle(): string {
    return this.#obstacle;
  }

  native(request: Uint8Array, limits: AttemptLimits): Promise<Uint8Array> {
    return this.#channel.call('native', request, limits);
  }

  readonly call: BackendCall = (name, input, limits) =>
    (name === 'range'
      ? this.#range(input as RangeRequest, limits)
      : this.#channel.call<CallName>(name, input, limits)) as CallResult<typeof name>;

  async #range(request: RangeRequest, limits: AttemptLimits): Promise<RangeResponse> {
    const { bytes, ...response } = await this.#channel.call('range', request, limits);
    return { ...response, kvs: decodeKeyValues(bytes) };
  }

  members(limits: AttemptLimits): Promise<readonly StoreMember[]> {
    return this.#channel.call('members', undefined, limits);
  }

  fault(limits: AttemptLimits): Promise<MemberFault | undefined> {
    return this.#channel.call('fault', undefined, limits);
  }

  flush(limits: AttemptLimits, canWait: boolean): Promise<boolean> {
    return this.#channel.call('flush', canWait, limits);
  }

  isNeeded(): Promise<boolean> {
    // The call fails only if the member is gone.
    return this.#channel.call('isNeeded', undefined).catch(() => false);
  }

  retire(isRetiring: boolean): void {
    this.#channel.notify('retire', isRetiring);
  }

  backup(): AsyncIterable<Uint8Array> {
    return proxyBackup(this.#channel);
  }
}
