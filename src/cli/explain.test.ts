/** Every error has an explanation, and the reference page matches the code. */
import { readFileSync } from 'node:fs';
import { expect, it, vi } from 'vitest';
import { errorCodes, refusalCodes } from '../base/errors.ts';
import { errorReference } from './error-reference.ts';
import { errorRemedies } from './error-remedies.ts';
import { explainCommand } from './explain.ts';

it('gives a remedy for every error', () => {
  const codes = Object.keys({ ...errorCodes, ...refusalCodes });
  expect(codes.filter((code) => !Object.hasOwn(errorRemedies, code))).toEqual([]);
});

it('matches docs/errors.md (npm run generate updates it)', () => {
  const page = readFileSync(new URL('../../docs/errors.md', import.meta.url), 'utf8');
  expect(page.replaceAll('\r\n', '\n')).toContain(errorReference());
});

it('lists every code once in the reference', () => {
  const listed = Array.from(errorReference().matchAll(/^\| `([\w-]+)`/gm), ([, code]) => code);
  expect(listed.sort()).toEqual(Object.keys({ ...errorCodes, ...refusalCodes }).sort());
});

it('explains the codes that callers get when a command throws', async () => {
  const said = vi.spyOn(console, 'log').mockImplementation(() => {});
  try {
    expect(await explainCommand(['command-failed'])).toBe(0);
    expect(said.mock.calls.join()).toMatch(/command-failed\n.*threw an error without a code/);
  } finally {
    said.mockRestore();
  }
});
