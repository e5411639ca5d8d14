/** A leader keeps nothing of a lease that was revoked, however long it was granted for. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { LeaseClock } from '../../src/kv/lease-clock.ts';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;

function heldBytes(): number {
  collect();
  return process.memoryUsage().heapUsed;
}

test('leases that are revoked long before their end take no memory', () => {
  const count = 200_000;
  const clock = new LeaseClock();
  const beforeBytes = heldBytes();
  for (let at = 1; at <= count; at++) {
    clock.set(BigInt(at), 86_400, (86_400 + at) * 1000);
    clock.remove(BigInt(at));
  }
  expect((heldBytes() - beforeBytes) / count).toBeLessThan(20);
  expect(clock.size).toBe(0);
});
