import { expect, it } from 'vitest';
import type { Kv } from '../kv/api.ts';
import { checkedKv } from './checked-kv.ts';

const kv = checkedKv({ leases: async () => [1n] } as unknown as Kv);

it('checks the options of a call', async () => {
  expect(await kv.leases({ timeoutMs: 5 })).toEqual([1n]);
  expect(() => kv.leases({ timeout: 5 } as never)).toThrow('unknown option `timeout`');
});

it('is an ordinary object to loggers and injectors', () => {
  expect(kv.constructor).toBe(Object);
  expect(String(kv)).toBe('[object Object]');
});
