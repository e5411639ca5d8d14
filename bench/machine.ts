/**
 * The overhead of typed machines. It compares a counter's `inc` through the typed API with the same
 * counter on raw bytes, on three members in this process, so CPU time covers all members. The
 * target is at most 5 µs of overhead. It also measures how long a snapshot of a million entries
 * blocks other work, and the memory per entry compared with a plain Map.
 *
 * `npm run bench -- machine [--seconds N] [--rounds N] [--entries N] [--disk-bytes N]
 * [--directory PATH]`. `--disk-bytes` also snapshots an on-disk store of that size.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  type Machine,
  type MachineRestore,
  machine,
  map,
  type Outcome,
  testCluster,
} from '../src/index.ts';
import { NodeStores } from '../src/platform/files/node-stores.ts';
import { silentLogger } from '../src/ports/logger.ts';
import type { OrderedStore } from '../src/ports/store.ts';

const IN_FLIGHT = 256;
const KEYS = 1000;
const LOAD_BATCH_BYTES = 32 * 2 ** 20;
/** How many 16 KiB snapshot chunks a member produces between two batches of commands. */
const STEPS_BETWEEN_COMMANDS = 16;

function setting(name: string, fallback: string): string {
  const at = process.argv.indexOf(`--${name}`);
  return at === -1 ? fallback : (process.argv[at + 1] ?? fallback);
}

const seconds = Number(setting('seconds', '3'));
const rounds = Number(setting('rounds', '3'));
const entries = Number(setting('entries', '1000000'));
const diskBytes = Number(setting('disk-bytes', '0'));
const directory = setting('directory', tmpdir());

const counters = machine({
  state: { values: map<bigint, bigint>() },
  commands: {
    inc({ values }, { key, by }: { key: bigint; by: bigint }) {
      const next = (values.get(key) ?? 0n) + by;
      values.set(key, next);
      return next;
    },
  },
});

/** The same counters on raw bytes. A command is two 8-byte integers: key and increment. */
class RawCounters implements Machine {
  readonly #values = new Map<bigint, bigint>();

  apply(command: Uint8Array): Outcome {
    const view = new DataView(command.buffer, command.byteOffset, command.byteLength);
    const key = view.getBigInt64(0);
    const next = (this.#values.get(key) ?? 0n) + view.getBigInt64(8);
    this.#values.set(key, next);
    return { ok: true, value: next };
  }

  snapshot(): Iterator<Uint8Array, void> {
    return [].values();
  }

  restore(): MachineRestore {
    return { chunk() {}, finish() {} };
  }
}

interface Measured {
  readonly perSecond: number;
  readonly cpuUsEach: number;
}

/** Keeps `IN_FLIGHT` calls in flight for the configured duration. */
async function measure(inc: (n: number) => Promise<unknown>): Promise<Measured> {
  let done = 0;
  const startMs = performance.now();
  const endMs = startMs + seconds * 1000;
  const cpu = process.cpuUsage();
  const one = async (first: number): Promise<void> => {
    for (let n = first; performance.now() < endMs; n += IN_FLIGHT) {
      await inc(n);
      done++;
    }
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, (_, n) => one(n)));
  const { user, system } = process.cpuUsage(cpu);
  const tookMs = performance.now() - startMs;
  return { perSecond: (done / tookMs) * 1000, cpuUsEach: (user + system) / done };
}

function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[values.length >> 1] ?? Number.NaN;
}

async function compareWithRaw(): Promise<void> {
  const cluster = await testCluster({ options: { logger: silentLogger } });
  try {
    const raws = await cluster.group('raw', () => new RawCounters());
    const typeds = await cluster.group('typed', counters);
    const at = raws.findIndex(({ leadership }) => leadership.isLeader);
    const raw = raws[Math.max(at, 0)]!;
    await typeds[0]!.transferLeadership(cluster.members[Math.max(at, 0)]!.id).catch(() => {});
    const typed = typeds[Math.max(at, 0)]!;
    const proposeRaw = (n: number): Promise<unknown> => {
      const bytes = new Uint8Array(16);
      const view = new DataView(bytes.buffer);
      view.setBigInt64(0, BigInt(n % KEYS));
      view.setBigInt64(8, 1n);
      return raw.propose(bytes);
    };
    const proposeTyped = (n: number) => typed.commands.inc({ key: BigInt(n % KEYS), by: 1n });
    const results: Record<'raw' | 'typed', Measured[]> = { raw: [], typed: [] };
    await measure(proposeRaw);
    await measure(proposeTyped);
    for (let round = 0; round < rounds; round++) {
      results.raw.push(await measure(proposeRaw));
      results.typed.push(await measure(proposeTyped));
    }
    const us = (of: Measured[]) => median(of.map(({ cpuUsEach }) => cpuUsEach));
    const each = (of: Measured[]) => Math.round(median(of.map(({ perSecond }) => perSecond)));
    const [rawUs, typedUs] = [us(results.raw), us(results.typed)];
    console.log(`raw bytes  ${rawUs.toFixed(1)} µs CPU on all members, ${each(results.raw)}/s`);
    console.log(`typed inc  ${typedUs.toFixed(1)} µs CPU on all members, ${each(results.typed)}/s`);
    console.log(`difference ${(typedUs - rawUs).toFixed(1)} µs (aimed at: at most 5.0)`);
  } finally {
    await cluster.close();
  }
}

const gc = (globalThis as { gc?: () => void }).gc ?? (() => {});

function heapBytes(): number {
  gc();
  gc();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

/** Takes a snapshot with commands interleaved between its chunks, as the engine does. */
async function snapshotWhile(
  chunkIterator: Iterator<Uint8Array, void>,
  command: () => void,
  flushIfNeeded: () => Promise<void> | undefined = () => undefined,
) {
  let [longestMs, longestCpuMs, longestCommandMs, chunks, bytes] = [0, 0, 0, 0, 0];
  for (;;) {
    const startMs = performance.now();
    const cpu = process.cpuUsage();
    const step = chunkIterator.next();
    const { user, system } = process.cpuUsage(cpu);
    longestMs = Math.max(longestMs, performance.now() - startMs);
    longestCpuMs = Math.max(longestCpuMs, (user + system) / 1000);
    if (step.done === true) break;
    chunks++;
    bytes += step.value.length;
    const commandMs = performance.now();
    command();
    longestCommandMs = Math.max(longestCommandMs, performance.now() - commandMs);
    await flushIfNeeded();
  }
  return { longestMs, longestCpuMs, longestCommandMs, chunks, bytes };
}

async function compareWithMap(): Promise<void> {
  const before = heapBytes();
  const plain = new Map<bigint, bigint>();
  for (let n = 0; n < entries; n++) plain.set(BigInt((n * 7919) % entries), BigInt(n));
  const plainEach = (heapBytes() - before) / entries;
  plain.clear();

  const empty = heapBytes();
  const typed = counters.create();
  let index = 0;
  const inc = (n: number): void => {
    const command = typed.encode('inc', { key: BigInt(n), by: BigInt(n) }) as Uint8Array;
    typed.apply(command, { index: ++index, term: 1, timeMs: 0 });
  };
  const startMs = performance.now();
  for (let n = 0; n < entries; n++) inc((n * 7919) % entries);
  const applyUs = ((performance.now() - startMs) * 1000) / entries;
  const typedEach = (heapBytes() - empty) / entries;
  console.log(`\n${entries} entries of two bigints, in no order`);
  console.log(`plain Map  ${plainEach.toFixed(0)} bytes an entry`);
  console.log(
    `map()      ${typedEach.toFixed(0)} bytes an entry; ${applyUs.toFixed(2)} µs to encode and apply`,
  );
  const frozenMs = performance.now();
  const chunkIterator = typed.snapshot();
  const freezeMs = performance.now() - frozenMs;
  let next = 0;
  const result = await snapshotWhile(chunkIterator, () => {
    for (let i = 0; i < 20; i++) {
      next += 104_729;
      inc(next % entries);
    }
  });
  printSnapshotResult('snapshot', freezeMs, result);
}

function printSnapshotResult(
  what: string,
  freezeMs: number,
  result: Awaited<ReturnType<typeof snapshotWhile>>,
): void {
  const { longestMs, longestCpuMs, longestCommandMs, chunks, bytes } = result;
  console.log(
    `${what}   ${freezeMs.toFixed(2)} ms to begin; longest step ${longestMs.toFixed(2)} ms ` +
      `(${longestCpuMs.toFixed(2)} ms of CPU) of ${chunks} (${(bytes / 1e6).toFixed(0)} MB); longest 20 commands between ${longestCommandMs.toFixed(2)} ms`,
  );
}

function openStore(folder: string): Promise<OrderedStore> {
  return new Promise((resolve, reject) => {
    new NodeStores(folder).open('s', (opened) => {
      if (opened instanceof Error) reject(opened);
      else resolve(opened);
    });
  });
}

function diskMachine() {
  return machine({
    state: { values: map<number, Uint8Array>({ on: 'disk' }) },
    commands: {
      put({ values }, { key, value }: { key: number; value: Uint8Array }) {
        values.set(key, value);
      },
    },
    changesKeptMax: 0,
  });
}

async function onDisk(): Promise<void> {
  const folder = mkdtempSync(join(directory, 'quorate-bench-machine-'));
  const store = await openStore(folder);
  try {
    const typed = diskMachine().create({ store });
    const value = new Uint8Array(1000).fill(7);
    const count = Math.floor(diskBytes / value.length);
    let index = 0;
    const put = (key: number): void => {
      const command = typed.encode('put', { key, value }) as Uint8Array;
      typed.apply(command, { index: ++index, term: 1, timeMs: 0 });
    };
    const flush = (): Promise<void> =>
      new Promise((resolve, reject) => {
        const mark = { position: { index, term: 1 }, state: new Uint8Array(0) };
        typed.kept!.flush(mark, (error) => (error === null ? resolve() : reject(error)));
      });
    const startMs = performance.now();
    for (let key = 0; key < count; key++) {
      put(key);
      // Flush in large batches, only to finish loading quickly.
      if (typed.kept!.store.layerBytes >= LOAD_BATCH_BYTES) await flush();
    }
    await flush();
    const loadUs = ((performance.now() - startMs) * 1000) / count;
    console.log(
      `\n${count} entries of 1 kB on disk, ${loadUs.toFixed(1)} µs each to apply and flush`,
    );
    gc();
    const heapBefore = heapBytes();
    let heapMax = heapBefore;
    const frozenMs = performance.now();
    const chunkIterator = typed.snapshot();
    const freezeMs = performance.now() - frozenMs;
    let next = 0;
    let steps = 0;
    const commands = (): void => {
      if (++steps % STEPS_BETWEEN_COMMANDS !== 0) return;
      for (let i = 0; i < 20; i++) {
        next += 104_729;
        put(next % count);
      }
    };
    // Like the engine, flush applied changes while the snapshot is in progress.
    const flushIfNeeded = (): Promise<void> | undefined => {
      const { heapUsed, arrayBuffers } = process.memoryUsage();
      heapMax = Math.max(heapMax, heapUsed + arrayBuffers);
      return typed.kept!.pressure() === 'little' ? undefined : flush();
    };
    const beganMs = performance.now();
    const result = await snapshotWhile(chunkIterator, commands, flushIfNeeded);
    printSnapshotResult('snapshot', freezeMs, result);
    const tookS = ((performance.now() - beganMs) / 1000).toFixed(1);
    const mib = (bytes: number): string => (bytes / 2 ** 20).toFixed(0);
    console.log(
      `           ${tookS} s; at most ${mib(heapMax)} MiB of heap and buffers, ${mib(heapBefore)} before`,
    );
    await flush();
  } finally {
    await new Promise<void>((resolve) => store.close(() => resolve()));
    rmSync(folder, { recursive: true, force: true });
  }
}

await compareWithMap();
if (diskBytes > 0) await onDisk();
await compareWithRaw();
