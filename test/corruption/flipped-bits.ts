/**
 * Flips single bits in the used bytes of a stopped member's files, and reopens it. It must have all
 * its data, or fail with an error code.
 */
import { cpSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { machine, map, openMember, QuorateError } from '../../src/index.ts';
import { openKv } from '../../src/kv/open-kv.ts';
import type { MemberSettings } from '../../src/member/options.ts';
import { temporaryDirectory } from '../../src/platform/files/temporary-directory.ts';
import { nodePorts } from '../../src/platform/node-ports.ts';
import { silentLogger } from '../../src/ports/logger.ts';
import { put, range, text } from '../kv/kv-cluster.ts';
import { flip, places } from './used-bytes.ts';

/** One machine keeps its state in a store, and the other in snapshots and the log. */
const registersOn = (on: 'disk' | 'memory') =>
  machine({
    state: { values: map<string, string>({ on }), writes: 0 },
    commands: {
      set(state, pair: [string, string]) {
        state.values.set(...pair);
        state.writes++;
      },
    },
    queries: {
      all: ({ values, writes }) => `${writes}: ${[...values].join(' ')}`,
    },
  });

const settings: MemberSettings = {
  log: { segmentBytes: 65_536, reserveBytes: 0, spareSegmentsMax: 0, groupsMax: 64 },
  entryBytesMax: 16_384,
  snapshotAfterBytes: 8_000,
  keptEntries: 5,
};

/** Opens the single member, runs a callback on its groups, and closes it. */
async function withMember<Result>(
  dataDir: string,
  work: (parts: Awaited<ReturnType<typeof groupsOf>>) => Promise<Result>,
): Promise<Result> {
  const options = { name: 'a', dataDir, logger: silentLogger, tickMs: 10, settings };
  const member = await openMember(options);
  try {
    return await work(await groupsOf(member, dataDir));
  } finally {
    await member.close();
  }
}

async function groupsOf(member: Awaited<ReturnType<typeof openMember>>, dataDir: string) {
  const ports = nodePorts({ dataDir, logger: silentLogger });
  const stored = await member.group('stored', registersOn('disk'));
  const held = await member.group('held', registersOn('memory'));
  const kv = await openKv({ member, ports, logger: silentLogger, electionTimeoutMs: 200 });
  return { stored, held, kv };
}

/** All of the member's data, serialized. */
function contentOf(dataDir: string): Promise<string> {
  return withMember(dataDir, async ({ stored, held, kv }) => {
    const { kvs, revision } = await kv.range(range('\0', { end: '\0' }));
    const keys = kvs.map(({ key, value, modRevision }) => [text(key), text(value), modRevision]);
    const all = await Promise.all([stored.queries.all(), held.queries.all()]);
    await kv.close();
    return JSON.stringify([all, revision, keys]);
  });
}

function fill(dataDir: string): Promise<void> {
  return withMember(dataDir, async ({ stored, held, kv }) => {
    for (let at = 0; at < 300; at++) {
      const pair: [string, string] = [`key ${at % 200}`, `value ${at} ${'x'.repeat(at % 90)}`];
      await Promise.all([
        stored.commands.set(pair),
        held.commands.set(pair),
        kv.put(put(pair[0], pair[1])),
      ]);
    }
    await kv.put(put('long', 'y'.repeat(12_000)));
    await kv.close();
  });
}

/** How many members are opened concurrently. They mostly wait for the disk. */
const atOnce = 4;

/**
 * Flips each bit in a separate copy, and counts the outcomes: intact data, or each error code.
 * Throws if the member returned different data.
 */
export async function flipBits(seed: number, flips: number): Promise<ReadonlyMap<string, number>> {
  const { path: directory, remove } = await temporaryDirectory();
  try {
    const whole = join(directory, 'whole');
    await fill(whole);
    const found = places(whole, seed);
    const right = await contentOf(copyOf(whole, join(directory, 'copy')));
    const outcomes = new Map<string, number>();
    let left = flips;
    const work = async (dataDir: string): Promise<void> => {
      while (left-- > 0) {
        const place = found.next().value;
        flip(copyOf(whole, dataDir), place);
        const outcome = await outcomeOf(dataDir, right, JSON.stringify(place));
        outcomes.set(outcome, (outcomes.get(outcome) ?? 0) + 1);
      }
    };
    await Promise.all(Array.from({ length: atOnce }, (_, n) => work(join(directory, `${n}`))));
    return outcomes;
  } finally {
    await remove();
  }
}

async function outcomeOf(dataDir: string, right: string, what: string): Promise<string> {
  let content: string;
  try {
    content = await contentOf(dataDir);
  } catch (error) {
    if (error instanceof QuorateError) return error.code;
    throw new Error(`${what}: no refusal by name`, { cause: error });
  }
  if (content !== right) throw new Error(`${what}: another value\n${content}\n${right}`);
  return 'whole';
}

function copyOf(whole: string, to: string): string {
  rmSync(to, { recursive: true, force: true });
  cpSync(whole, to, { recursive: true, filter: (path) => !statSync(path).isSocket() });
  return to;
}
