/**
 * Fails a test that awaits a simulation in a process that it shares with tests on real clocks. It would
 * otherwise fail only now and then, when another file's timer fires while real time is trapped.
 */
import { afterAll } from 'vitest';
import { World } from '../../src/sim/world.ts';

const { random } = Math;

function rejectIfTrapped<Args extends unknown[]>(settle: (...args: Args) => Promise<void>) {
  return function (this: World, ...args: Args): Promise<void> {
    const settled = settle.apply(this, args);
    if (Math.random === random) return settled;
    return settled.then(() => {
      throw new Error('this file runs a simulation: add it to `simulating` in vitest.config.ts');
    });
  };
}

const { settleUntil, settleTo } = World.prototype;
World.prototype.settleUntil = rejectIfTrapped(settleUntil);
World.prototype.settleTo = rejectIfTrapped(settleTo);
afterAll(() => void Object.assign(World.prototype, { settleUntil, settleTo }));
