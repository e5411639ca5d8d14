/** A large snapshot is taken one chunk per event loop turn, while commands keep being applied. */
import { expect, test } from 'vitest';
import { type Machine, type MachineRestore, testCluster } from '../../src/index.ts';
import { silentLogger } from '../../src/ports/logger.ts';
import { until } from '../processes/waiting.ts';
import { bytes } from './journal.ts';

const chunks = 200;
const chunkBytes = 64 * 2 ** 10;
/**
 * Limits the one-byte chunks that prolong the snapshot until a command has been applied during it,
 * which a slow fsync can delay.
 */
const extraChunksMax = 500_000;

/** Counts turns of the event loop. */
class Turns {
  count = 0;
  #stopped = false;

  constructor() {
    this.#next();
  }

  stop(): void {
    this.#stopped = true;
  }

  #next(): void {
    this.count++;
    if (!this.#stopped) setImmediate(() => this.#next());
  }
}

/** A machine with a large state that records when each snapshot chunk is taken. */
class Large implements Machine {
  readonly #turns: Turns;
  applied = 0;
  isTaken = false;
  /** For each chunk of the first snapshot, its turn and the number of commands applied by then. */
  readonly taken: { readonly turn: number; readonly applied: number }[] = [];

  constructor(turns: Turns) {
    this.#turns = turns;
  }

  apply() {
    return { ok: true, value: ++this.applied } as const;
  }

  *snapshot(): Generator<Uint8Array, void> {
    if (this.isTaken) return;
    const { taken } = this;
    const hasApplied = (): boolean => taken.at(-1)!.applied > taken[0]!.applied;
    while (taken.length < chunks || (!hasApplied() && taken.length < extraChunksMax)) {
      taken.push({ turn: this.#turns.count, applied: this.applied });
      yield new Uint8Array(taken.length <= chunks ? chunkBytes : 1).fill(taken.length);
    }
    this.isTaken = true;
  }

  restore(): MachineRestore {
    return { chunk: () => {}, finish: () => {} };
  }
}

test('serializes one snapshot chunk per event loop turn, and applies commands in between', async () => {
  const turns = new Turns();
  const cluster = await testCluster({
    members: 1,
    options: { logger: silentLogger, settings: { snapshotAfterBytes: 100_000 } },
  });
  try {
    const machine = new Large(turns);
    const group = await cluster.members[0]!.group('large', machine);
    await until('the whole snapshot to be taken', async () => {
      await Promise.all(Array.from({ length: 10 }, () => group.propose(bytes('x'.repeat(1000)))));
      return machine.isTaken;
    });
    const { taken } = machine;
    expect(new Set(taken.slice(0, chunks).map(({ turn }) => turn)).size).toBe(chunks);
    expect(taken.at(-1)!.applied).toBeGreaterThan(taken[0]!.applied);
  } finally {
    turns.stop();
    await cluster.close();
  }
});
