/** The backend of a store whose member runs on a worker thread. */
import { CancelController, type CancelSignal, whenFired } from '../../../base/cancel-signal.ts';
import { QuorateError } from '../../../base/errors.ts';
import { version } from '../../../base/version.ts';
import { hasCluster } from '../../../cluster/has-cluster.ts';
import type { BucketOptions } from '../../../ports/bucket.ts';
import type { Clock } from '../../../ports/clock.ts';
import { sleep, waitAtMost } from '../../../ports/sleep.ts';
import type { Thread } from '../../../ports/thread.ts';
import type { Backend, BackendCloseOptions, BackendPorts } from '../backend.ts';
import { aborted, storeClosed } from '../calls/deadline.ts';
import { hasCode } from '../calls/failures.ts';
import type { OpenStoreOptions } from '../embedded/open-options.ts';
import { ProxyBackend } from './backend-calls.ts';
import { serveBucket, splitBucket } from './bucket-calls.ts';
import { Channel } from './channel.ts';
import { closeBlocking, leavesAtExit, leaveTimeoutMsDefault } from './process-exit.ts';
import type { MainChannel, OpenRequest } from './protocol.ts';
import { startRenewal } from './renewal.ts';

/** @param hasHeir whether another process shares the data directory */
export async function openThreadedBackend(
  { clock, random, logger }: BackendPorts,
  options: OpenStoreOptions,
  startThread: () => Thread,
  hasHeir: () => boolean = () => false,
): Promise<Backend> {
  const request = openRequest(options);
  const { signal } = options;
  if (signal?.aborted) throw aborted(signal.reason);
  const thread = startThread();
  const member = new MemberThread(thread, clock, options.cluster?.leaveTimeoutMs);
  const { sharedNowMs } = thread;
  const { channel } = member;
  channel.serve({ log: ({ level, facts: fields, message }) => logger[level](fields, message) });
  if (request.hostedBucket) serveBucket(channel, options.cluster?.bucket, clock);
  // A bucket that the application implements runs on the main thread, which an exit blocks.
  const needsMainThread = (request.hostedBucket?.methods.length ?? 0) > 0;
  if (hasCluster(options) && options.cluster.role !== 'client' && !needsMainThread)
    thread.onProcessExit?.((code) => {
      const exit = { code, isClosing: member.isClosing, hasHeir: hasHeir() };
      if (member.isRunning && leavesAtExit(exit))
        closeBlocking(channel, logger, options.cluster.leaveTimeoutMs);
    });
  const unlisten = whenFired([signal], () => channel.notify('abort', undefined));
  member.ended.addEventListener('abort', unlisten);
  const proxy = new ProxyBackend(channel, { clock, random, logger }, member.ended);
  const { pollMs } = await channel.call('open', request).catch(async (error: unknown) => {
    await member.terminate();
    throw hasCode(error, 'aborted') ? aborted(signal?.reason) : error;
  });
  if (signal?.aborted || member.ended.aborted) {
    await member.close();
    throw signal?.aborted ? aborted(signal.reason) : member.ended.reason;
  }
  return Object.assign(proxy, {
    pollMs,
    renewInBackground: (id, intervalMs) =>
      startRenewal(channel, { clock, sharedNowMs }, { id, intervalMs }),
    leaseReads: (board) => channel.call('leaseReads', board),
    onEnd: (listener) => whenFired([member.ended], (error) => listener(error as QuorateError)),
    retire: (isRetiring) => {
      member.isClosing = isRetiring;
      channel.notify('retire', isRetiring);
    },
    close: (how) => member.close(how),
  } satisfies Partial<Backend>);
}

/** A close that is overdue gives up on a file operation, or a blocked worker, after this long. */
const hungAfterMs = 5_000;

/** Tracks the lifetime of the worker and its member. */
class MemberThread {
  readonly channel: MainChannel;
  readonly ended = new CancelController();
  /** Whether the application has begun to close the store. */
  isClosing = false;
  readonly #thread: Thread;
  readonly #clock: Clock;
  readonly #leaveTimeoutMs: number;
  #running = true;

  constructor(thread: Thread, clock: Clock, leaveTimeoutMs = leaveTimeoutMsDefault) {
    this.#thread = thread;
    this.#clock = clock;
    this.#leaveTimeoutMs = leaveTimeoutMs;
    this.channel = new Channel(thread);
    this.channel.serve({ ended: (error) => this.ended.fire(error) });
    void thread.exited.then((cause) => {
      const text = `the member's worker thread exited: ${String(cause)}`;
      const error = this.#running
        ? new QuorateError('member-failed', text, { cause })
        : storeClosed();
      this.#end(error);
    });
  }

  #end(error: QuorateError): void {
    this.#running = false;
    this.channel.end(error);
    this.ended.fire(error);
  }

  get isRunning(): boolean {
    return this.#running;
  }

  async close(options: BackendCloseOptions = {}): Promise<void> {
    this.isClosing = true;
    const closed = new CancelController();
    try {
      if (this.#running)
        await Promise.race([this.channel.call('close', options), this.#failIfHung(closed)]);
    } finally {
      closed.fire(undefined);
      await this.terminate();
    }
  }

  async #failIfHung(closed: CancelSignal): Promise<void> {
    await sleep(this.#clock, this.#leaveTimeoutMs, [closed]);
    while (!closed.aborted) {
      const isStillRunning = this.#thread.watchFileCalls?.();
      const [isAnswered] = await Promise.all([
        waitAtMost(
          this.#clock,
          hungAfterMs,
          this.channel.call('ping', undefined).then(() => true),
        ),
        sleep(this.#clock, hungAfterMs, [closed]),
      ]);
      if (isAnswered && !isStillRunning?.()) continue;
      const text = `closing the store: a file operation has not returned for ${hungAfterMs} ms. Check the volumes of \`dataDir\` and of a directory bucket`;
      throw new QuorateError('disk-failed', text);
    }
  }

  terminate(): Promise<void> {
    this.#running = false;
    return this.#thread.terminate().then(() => this.#end(storeClosed()));
  }
}

function openRequest({ logger, signal: _, ...given }: OpenStoreOptions): OpenRequest {
  const split = splitBucket(given.cluster?.bucket);
  const cluster = { ...given.cluster, bucket: split?.cloned as BucketOptions };
  const options = split === undefined ? given : { ...given, cluster };
  const setting = options.discovery ? 'discovery' : findFunction(options);
  if (setting === undefined)
    return { version, options, hostedBucket: split?.hosted, verbose: logger !== undefined };
  const text = `\`${setting}\` cannot be used with \`thread: true\`, because functions cannot be passed to a worker thread: remove one of the two options`;
  throw new QuorateError('invalid-config', text, { details: { setting } });
}

/** The path of the first option that is a function. */
function findFunction(options: unknown): string | undefined {
  if (typeof options !== 'object' || options === null || ArrayBuffer.isView(options))
    return undefined;
  for (const [name, value] of Object.entries(options)) {
    if (typeof value === 'function') return name;
    const path = findFunction(value);
    if (path !== undefined) return `${name}.${path}`;
  }
  return undefined;
}
