/** A leader retains no memory for a revoked lease, however long its TTL was. */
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

test('leases revoked long before they expire use no memory', () => {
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
