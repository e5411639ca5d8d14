import { expect, test } from 'vitest';
import { MemoryBudget } from './memory-budget.ts';

test('evicts the consumer that has gone longest without progress, but never the only one', () => {
  const room = new MemoryBudget(100);
  const gone: string[] = [];
  const holder = (name: string) => ({ onEvicted: () => void gone.push(name) });
  const [a, b, c] = [holder('a'), holder('b'), holder('c')];
  room.hold(a, 1_000);
  expect(gone).toEqual([]);
  room.hold(a, 40);
  room.hold(b, 40);
  room.hold(a, 50);
  room.hold(c, 20);
  expect(gone).toEqual(['b']);
  expect(room.heldBytes).toBe(70);
  room.release(b);
  room.release(a);
  room.hold(c, 0);
  expect(room.heldBytes).toBe(0);
});
