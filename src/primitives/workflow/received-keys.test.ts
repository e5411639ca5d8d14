import { expect, it } from 'vitest';
import type { SentKey } from './journal.ts';
import { ReceivedKeys } from './received-keys.ts';

it('reads each key once for all events, and sees those that are added meanwhile', () => {
  let reads = 0;
  const sent = new Proxy<SentKey[]>([['e', 'old']], {
    get(list, name) {
      if (name === '0') reads++;
      return Reflect.get(list, name);
    },
  });
  const events = [
    { name: 'e', idempotencyKey: 'old' },
    { name: 'other', idempotencyKey: 'old' },
    { name: 'e', idempotencyKey: 'new' },
    { name: 'e' },
  ];
  const received = new ReceivedKeys(events);
  const repeats = (list: SentKey[]) => events.map((event) => received.isIn(list, event));
  expect(repeats(sent)).toEqual([true, false, false, false]);
  sent.push(['e', 'new']);
  expect(repeats(sent)).toEqual([true, false, true, false]);
  expect(repeats([])).not.toContain(true);
  expect(reads).toBe(1);
});
