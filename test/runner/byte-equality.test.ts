import { expect, it } from 'vitest';

it('toEqual distinguishes byte arrays by content, length and class', () => {
  const bytes = Uint8Array.of(0, 1, 2).subarray(1);
  expect({ bytes }).toEqual({ bytes: Uint8Array.of(1, 2) });
  for (const other of [Uint8Array.of(1, 3), Uint8Array.of(1), Buffer.of(1, 2), [1, 2]])
    expect({ bytes }).not.toEqual({ bytes: other });
});
