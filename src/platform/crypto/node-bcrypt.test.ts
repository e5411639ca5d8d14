import { once } from 'node:events';
import { expect, test } from 'vitest';
import { bcryptCost } from '../../ports/bcrypt.ts';
import { NodeBcrypt } from './node-bcrypt.ts';

/** The hash of `secret`. */
const known = '$2a$10$9YAvf.OndtM6XQ4uqNTlNOLwoECeaRh8cKhUlirpI8tyHBnW4yOd2';

const bcrypt = new NodeBcrypt();
const matches = (password: string, hash: string): Promise<unknown> =>
  new Promise((resolve) => bcrypt.matches(password, hash, resolve));

test('accepts only the matching password, with concurrent calls', async () => {
  const asked = ['secret', 'Secret', '', 'secret'].map((password) => matches(password, known));
  expect(await Promise.all(asked)).toEqual([true, false, false, true]);
});

test("takes no message of Node's for a match", async () => {
  const started = once(process, 'worker');
  const result = new Promise((resolve) => new NodeBcrypt().matches('wrong', known, resolve));
  (await started)[0].emit('message', { 'watch:require': [] });
  expect(await result).toBe(false);
});

test('reads the cost of a bcrypt hash, and rejects other input', () => {
  const cost = (text: string): number | undefined => bcryptCost(new TextEncoder().encode(text));
  expect(cost(known)).toBe(10);
  expect(cost(known.replace('$10$', '$31$'))).toBe(31);
  for (const other of ['', '$2a$', known.slice(1), known.replace('$2a', '$2x'), `${known} `]) {
    expect(cost(other)).toBeUndefined();
  }
});
