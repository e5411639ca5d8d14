/**
 * Cuts the power of all members at once on a real ext4. They recover without help, and no
 * acknowledged write is lost.
 */
import { expect, it } from 'vitest';
import { sized } from '../soak/sized.ts';
import { noLoopDisk } from './loop-disk.ts';
import { losePowerAgainAndAgain } from './power-losses.ts';

const tries = Number(process.env.TRIES ?? sized({ short: 4, full: 16 }));

it(
  `loses no acknowledged write in ${tries} power losses`,
  async (context) => {
    const reason = noLoopDisk();
    context.skip(reason !== undefined, reason);
    const acknowledged = await losePowerAgainAndAgain(tries);
    expect(acknowledged).toBeGreaterThan(tries * 40);
  },
  600_000 + tries * 10_000,
);
