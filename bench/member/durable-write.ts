/** The median latency of one durable write to a preallocated file: the lower bound for a commit. */
import { QuorateError } from '../../src/base/errors.ts';
import { NodeDisk } from '../../src/platform/files/node-disk.ts';
import type { DiskFile } from '../../src/ports/disk.ts';

const WRITES = 500;
/** A 256-byte command plus the log's framing. */
const WRITE_BYTES = 512;

export async function medianDurableWriteMs(directory: string): Promise<number> {
  const disk = new NodeDisk(directory);
  const file = await new Promise<DiskFile>((resolve, reject) => {
    disk.open('durable-writes', 'create', (result) => {
      if (result instanceof QuorateError) reject(result);
      else resolve(result);
    });
  });
  const settled = (start: (done: (error: QuorateError | null) => void) => void) =>
    new Promise<void>((resolve, reject) => {
      start((error) => (error === null ? resolve() : reject(error)));
    });
  await settled((done) => file.preallocate(WRITES * WRITE_BYTES, done));
  const bytes = new Uint8Array(WRITE_BYTES).fill(7);
  const tookMs: number[] = [];
  for (let write = 0; write < WRITES; write++) {
    const startMs = performance.now();
    await settled((done) => file.writeAndSync([bytes], write * WRITE_BYTES, done));
    tookMs.push(performance.now() - startMs);
  }
  await settled((done) => file.close(done));
  await settled((done) => disk.remove('durable-writes', done));
  tookMs.sort((a, b) => a - b);
  return tookMs[WRITES >> 1]!;
}
