/** Tables of command output. */
import { expect, it } from 'vitest';
import { table } from './table.ts';

it('aligns more rows than a call can take as arguments', () => {
  const rows = Array.from({ length: 150_000 }, () => ['a', 'b']);
  expect(table([...rows, ['abc', 'd']]).slice(0, 7)).toBe('a    b\n');
});
