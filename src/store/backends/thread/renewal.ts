/**
 * The worker renews a session lease as long as the main thread's heartbeat is recent enough. The times
 * are in shared memory, because a thread that was blocked checks its session before it reads messages.
 */
import type { CancelController } from '../../../base/cancel-signal.ts';
import { onBeat } from '../../../ports/beats.ts';
import type { Cancel } from '../../../ports/callbacks.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { ThreadPort } from '../../../ports/thread.ts';
import type { Backend, BackgroundRenewal } from '../backend.ts';
import { RetryingClient } from '../calls/retrying-client.ts';
import type { MainChannel, WorkerChannel } from './protocol.ts';

const heartbeatSlot = 0;
/** When the last successful renewal was sent; 0 if there is none to rely on. */
const renewedSlot = 1;
/** Each heartbeat wakes the main thread, and adds up to this much to `blockedMsMax`. */
const heartbeatMs = 1_000;

export function startRenewal(
  channel: MainChannel,
  { clock, sharedNowMs }: { readonly clock: Clock } & Pick<ThreadPort, 'sharedNowMs'>,
  lease: { readonly id: bigint; readonly intervalMs: number },
): BackgroundRenewal {
  const times = new BigInt64Array(new SharedArrayBuffer(2 * BigInt64Array.BYTES_PER_ELEMENT));
  let cancel: Cancel;
  const beat = (): void => {
    Atomics.store(times, heartbeatSlot, BigInt(sharedNowMs()));
    cancel = onBeat(clock, heartbeatMs, beat);
  };
  beat();
  channel.notify('startRenewal', { ...lease, times });
  return {
    ageMs: () => {
      const sentMs = Number(Atomics.load(times, renewedSlot));
      return sentMs === 0 ? Number.POSITIVE_INFINITY : sharedNowMs() - sentMs;
    },
    stop: () => {
      cancel();
      channel.notify('stopRenewal', lease.id);
    },
  };
}

export function serveRenewals(
  channel: WorkerChannel,
  backend: Backend,
  sharedNowMs: () => number,
  blockedMsMax = 60_000,
): void {
  const stops = new Map<bigint, CancelController>();
  channel.serve({
    startRenewal: async ({ id, intervalMs, times }) => {
      const client = new RetryingClient(backend, intervalMs);
      stops.set(id, client.closed);
      // The first renewal is due at once, because the lease may have waited for the main thread.
      for (let sentMs = sharedNowMs() - intervalMs; !client.closed.aborted;) {
        await client.rest(sentMs + intervalMs - sharedNowMs());
        await client.persist({ action: 'renew the session on the worker thread' }, () =>
          client.retry({}, async (limits) => {
            const nowMs = sharedNowMs();
            sentMs = nowMs;
            const blockedMs = nowMs - Number(Atomics.load(times, heartbeatSlot)) - heartbeatMs;
            if (blockedMs > blockedMsMax) return;
            const ttlSeconds = await backend.call('keepLease', id, limits);
            Atomics.store(times, renewedSlot, ttlSeconds > 0 ? BigInt(nowMs) : 0n);
          }),
        );
      }
    },
    stopRenewal: (id) => {
      stops.get(id)?.fire(undefined);
      stops.delete(id);
    },
  });
}
