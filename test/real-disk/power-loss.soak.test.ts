/** Like power-loss.ci.test.ts, with a thousand power losses. */
import { expect, it } from 'vitest';
import { noLoopDisk } from './loop-disk.ts';
import { losePowerAgainAndAgain } from './power-losses.ts';

const tries = 1000;

it(
  'loses no acknowledged write in a thousand power losses',
  async (context) => {
    const reason = noLoopDisk();
    context.skip(reason !== undefined, reason);
    expect(await losePowerAgainAndAgain(tries)).toBeGreaterThan(tries * 40);
  },
  tries * 20_000,
);
