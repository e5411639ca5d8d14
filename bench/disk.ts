/**
 * The cost of one durable write through the disk port: sequential batches into a preallocated file,
 * as the log writes them. Run it after a build: `node dist/bench/disk.js [DIRECTORY]`.
 */
import fs from 'node:fs';
import os from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { QuorateError } from '../src/base/errors.ts';
import { NodeDisk } from '../src/platform/files/node-disk.ts';
import type { DiskFile } from '../src/ports/disk.ts';

const writes = 2_000;
const batchesBytes = [512, 4096, 65_536];

type WriteMethod = (file: DiskFile, batch: readonly Uint8Array[], at: number) => Promise<void>;

const writeMethods: Readonly<Record<string, WriteMethod>> = {
  writeAndSync: (file, batch, at) => promise((done) => file.writeAndSync(batch, at, done)),
  'write, then sync': async (file, batch, at) => {
    await promise((done) => file.write(batch, at, done));
    await promise((done) => file.sync(done));
  },
};

export async function main(directory = os.tmpdir()): Promise<void> {
  const root = fs.mkdtempSync(join(directory, 'quorate-bench-'));
  try {
    console.log('way                 bytes   median µs   p99 µs   CPU µs');
    for (let round = 0; round < 3; round++) {
      for (const [name, writeMethod] of Object.entries(writeMethods)) {
        for (const bytes of batchesBytes)
          await measure(new NodeDisk(root), name, writeMethod, bytes);
      }
    }
  } finally {
    fs.rmSync(root, { recursive: true });
  }
}

async function measure(
  disk: NodeDisk,
  name: string,
  writeMethod: WriteMethod,
  bytes: number,
): Promise<void> {
  const file = await new Promise<DiskFile>((resolve, reject) => {
    disk.open('log', 'create', (result) => {
      if (result instanceof QuorateError) reject(result);
      else resolve(result);
    });
  });
  const sizeBytes = Math.min(64 * 1024 * 1024, writes * bytes);
  await promise((done) => file.preallocate(sizeBytes, done));
  // Like a log batch, this has several buffers: the frame header, then the entries.
  const batch = [new Uint8Array(32).fill(1), new Uint8Array(bytes - 32).fill(2)];
  const tookUs: number[] = [];
  const before = process.cpuUsage();
  for (let write = 0; write < writes; write++) {
    const startMs = performance.now();
    await writeMethod(file, batch, (write * bytes) % sizeBytes);
    tookUs.push((performance.now() - startMs) * 1000);
  }
  const { user, system } = process.cpuUsage(before);
  tookUs.sort((a, b) => a - b);
  const columns = [
    tookUs[writes / 2]!.toFixed(0).padStart(11),
    tookUs[Math.floor(writes * 0.99)]!.toFixed(0).padStart(8),
    ((user + system) / writes).toFixed(0).padStart(8),
  ];
  console.log(name.padEnd(18), String(bytes).padStart(6), ...columns);
  await promise((done) => file.close(done));
  await promise((done) => disk.remove('log', done));
}

function promise(start: (done: (error: QuorateError | null) => void) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    start((error) => {
      if (error === null) resolve();
      else reject(error);
    });
  });
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) await main(process.argv[2]);
