/** Wraps the ports to measure disk latency, the usual cause of a slow server. */
import type { Done } from '../ports/callbacks.ts';
import type { Clock } from '../ports/clock.ts';
import type { Disk, DiskFile } from '../ports/disk.ts';
import { mapped, overlaid } from '../ports/overlaid.ts';
import type { OrderedStore, Stores } from '../ports/store.ts';

/** Notified when a write becomes durable or fails. */
export interface DiskWatch {
  logSynced(tookMs: number): void;
  storeCommitted(tookMs: number): void;
}

/** Wraps the ports so that they report disk latency to `watch`. */
export function measured<Ports extends { clock: Clock; disk: Disk; stores: Stores }>(
  ports: Ports,
  watch: DiskWatch,
): Ports {
  const { clock } = ports;
  const timed = (done: Done, tell: (tookMs: number) => void): Done => {
    const sinceMs = clock.monotonicMs();
    return (error) => {
      tell(clock.monotonicMs() - sinceMs);
      done(error);
    };
  };
  const logFile = (file: DiskFile): DiskFile =>
    overlaid(file, {
      writeAndSync: (buffers, position, done) =>
        file.writeAndSync(buffers, position, timed(done, watch.logSynced)),
    });
  const store = (opened: OrderedStore): OrderedStore => ({
    ...(opened.shrink === undefined ? {} : { shrink: (done) => opened.shrink!(done) }),
    ...(opened.writeLong === undefined
      ? {}
      : {
          // Never paced, because pauses would count as disk latency, on which operators alert.
          writeLong: (batch, done) => opened.writeLong!(batch, timed(done, watch.storeCommitted)),
        }),
    // Forwarded directly, because this is a hot path.
    get: (key) => opened.get(key),
    range: (range) => opened.range(range),
    write: (batch, done) => opened.write(batch, timed(done, watch.storeCommitted)),
    clear: (done) => opened.clear(done),
    snapshot: () => opened.snapshot(),
    size: () => opened.size(),
    takesLargeBatches: opened.takesLargeBatches === true,
    get hasCopiedWrites() {
      return opened.hasCopiedWrites === true;
    },
    get damage() {
      return opened.damage;
    },
    close: (done) => opened.close(done),
  });
  const { disk, stores } = ports;
  return {
    ...ports,
    disk: overlaid(disk, {
      open: (path, mode, answer) =>
        disk.open(path, mode, path.startsWith('log/') ? mapped(answer, logFile) : answer),
    }),
    stores: overlaid(stores, { open: (path, answer) => stores.open(path, mapped(answer, store)) }),
  };
}
