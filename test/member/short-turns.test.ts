/** How the engine spreads a machine's work over turns of the event loop. */
import { afterEach, expect, test } from 'vitest';
import { QuorateError } from '../../src/base/errors.ts';
import type { Kept, KeptMark } from '../../src/engine/group/machine.ts';
import { slicesWhileFull } from '../../src/engine/snapshots/store-checkpoints.ts';
import { type TestCluster, testCluster } from '../../src/index.ts';
import { silentLogger } from '../../src/ports/logger.ts';
import { until } from '../processes/waiting.ts';
import { assumeIdleHost } from '../runner/idle-host.ts';
import { bytes, Journal } from './journal.ts';

let cluster: TestCluster;
afterEach(() => cluster.close());

/** Counts calls, and records the most that were made without yielding. */
class Bursts {
  most = 0;
  #count = 0;

  #end(): void {
    this.#count = 0;
  }

  note(): void {
    if (this.#count === 0) queueMicrotask(() => this.#end());
    this.most = Math.max(this.most, ++this.#count);
  }
}

test('a backlog of costly commands is applied over many event loop turns', async () => {
  assumeIdleHost();
  cluster = await testCluster({ members: 1, options: { logger: silentLogger } });
  const bursts = new Bursts();
  class Costly extends Journal {
    work = 0;
    override apply(...args: Parameters<Journal['apply']>) {
      this.work += 100;
      bursts.note();
      return super.apply(...args);
    }
  }
  const [group] = await cluster.group('costly', () => new Costly());
  await Promise.all(Array.from({ length: 300 }, () => group!.propose(bytes('x'))));
  expect(bursts.most).toBe(10);
});

test('an idle state machine with on-disk state prepares a flush at one step per event loop turn, and flushes after the last step', async () => {
  cluster = await testCluster({ members: 1, options: { logger: silentLogger } });
  const bursts = new Bursts();
  const leftAtFlush: number[] = [];
  let slicesLeft = 0;
  let isDue = false;
  let saved: KeptMark | undefined;
  const kept: Kept = {
    mark: () => saved,
    pressure: () => (isDue ? 'much' : 'little'),
    prepare() {
      bursts.note();
      return slicesLeft > 0 && --slicesLeft > 0;
    },
    flush(mark, done) {
      if (isDue) leftAtFlush.push(slicesLeft);
      isDue = false;
      saved = mark;
      setImmediate(done, null);
    },
  };
  const [group] = await cluster.group('kept', () => Object.assign(new Journal(), { kept }));
  // Too many to finish at one slice per tick.
  slicesLeft = 20_000;
  isDue = true;
  await group!.propose(bytes('x'));
  await until('a flush', () => leftAtFlush.length > 0);
  expect([leftAtFlush, bursts.most]).toEqual([[0], 1]);
});

test.each([0, 3])(
  'a full store hurries, and applies again once its flush starts, after %i found the disk full',
  async (failures) => {
    const warnings = Math.min(failures, 1);
    const lines: string[] = [];
    const warn = (_fields: object, line: string): void => void lines.push(line);
    const logger = { ...silentLogger, warn, child: () => logger };
    cluster = await testCluster({ members: 1, options: { logger } });
    const bursts = new Bursts();
    let slicesLeft = 0;
    let isFull = false;
    let saved: KeptMark | undefined;
    let endFlush = (): void => {};
    const kept: Kept = {
      mark: () => saved,
      pressure: () => (isFull ? 'full' : 'little'),
      prepare() {
        bursts.note();
        return slicesLeft > 0 && --slicesLeft > 0;
      },
      flush(mark, done) {
        if (isFull && failures-- > 0)
          return void setImmediate(done, new QuorateError('disk-full', 'injected'));
        saved = mark;
        if (isFull) endFlush = () => done(null);
        else setImmediate(done, null);
        isFull = false;
      },
    };
    class Filling extends Journal {
      readonly kept = kept;
      work = 0;
      override apply(...args: Parameters<Journal['apply']>) {
        // The first command ends the turn and fills the store.
        if (this.work === 0) [this.work, isFull, slicesLeft] = [1_000, true, 1_000];
        return super.apply(...args);
      }
    }
    const [group] = await cluster.group('kept', () => new Filling());
    const proposals = ['x', 'y'].map((command) => group!.propose(bytes(command)));
    await Promise.all(proposals).finally(() => endFlush());
    expect([slicesLeft, bursts.most]).toEqual([0, slicesWhileFull]);
    expect(lines.filter((line) => line.includes('could not flush'))).toHaveLength(warnings);
  },
);

test('on a nearly full disk, a backlog is flushed in small batches', async () => {
  cluster = await testCluster({ members: 1, options: { logger: silentLogger } });
  const batches: number[] = [];
  let mebibytes = 0;
  let saved: KeptMark | undefined;
  const kept: Kept = {
    mark: () => saved,
    flush(mark, done) {
      batches.push(mebibytes);
      [mebibytes, saved] = [0, mark];
      // Much slower than applying.
      setTimeout(done, 200, null);
    },
  };
  class Large extends Journal {
    readonly kept = kept;
    override apply(...[, ...rest]: Parameters<Journal['apply']>) {
      mebibytes += 0.5;
      return super.apply(bytes('x'), ...rest);
    }
  }
  const [group] = await cluster.group('kept', () => new Large());
  cluster.members[0]!.engine.log.savesSpace = true;
  await Promise.all(Array.from({ length: 24 }, () => group!.propose(new Uint8Array(2 ** 19))));
  expect(Math.max(mebibytes, ...batches)).toBeLessThanOrEqual(4);
});
