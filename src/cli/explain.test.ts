/** Every error has an explanation. */
import { expect, it, vi } from 'vitest';
import { errorCodes } from '../base/errors.ts';
import { errorRemedies } from './error-remedies.ts';
import { explainCommand } from './explain.ts';

it('gives a remedy for every error', () => {
  const codes = Object.keys(errorCodes);
  expect(codes.filter((code) => !Object.hasOwn(errorRemedies, code))).toEqual([]);
});

it('`quorate explain command-failed` describes the error that callers get when a state machine command throws', async () => {
  const said = vi.spyOn(console, 'log').mockImplementation(() => {});
  try {
    expect(await explainCommand(['command-failed'])).toBe(0);
    expect(said.mock.calls.join()).toMatch(/command-failed\n.*threw an error without a code/);
  } finally {
    said.mockRestore();
  }
});
