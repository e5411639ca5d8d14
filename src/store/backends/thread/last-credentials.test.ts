import { expect, vi } from 'vitest';
import { down, hang, startMs, test } from '../../../../test/cluster/unit/rig.ts';
import { withLastCredentials } from './last-credentials.ts';

test('the last credentials stand in for a late reply until they expire', async (rig) => {
  const first = { expiration: startMs + 5_000 };
  const ask = vi.fn<() => Promise<unknown>>(hang).mockResolvedValueOnce(first);
  const get = withLastCredentials(ask, rig.clock);
  expect([await get(), await get(), await rig.timed(get())]).toEqual([first, first, 0]);
  expect(ask).toHaveBeenCalledTimes(2);
  await rig.pass(5_000);
  expect(await Promise.race([get(), rig.pass(60_000)])).toBeUndefined();
  ask.mockResolvedValueOnce('renewed');
  expect(await get()).toBe('renewed');
});

test("a provider's slow failure reaches the next request", async (rig) => {
  const ask = vi
    .fn<() => Promise<unknown>>(() => rig.pass(900).then(down))
    .mockResolvedValueOnce('first');
  const get = withLastCredentials(ask, rig.clock);
  expect([await get(), await get()]).toEqual(['first', 'first']);
  await rig.pass(1_000);
  await expect(get()).rejects.toThrow('down');
});
