import fs from 'node:fs';
import { afterEach, expect, test, vi } from 'vitest';
import { writeToStandardError } from './standard-error.ts';

afterEach(() => void vi.restoreAllMocks());

test('logging to a file adds only one listener, however many lines are written', () => {
  const file = { isFIFO: () => false, isSocket: () => false };
  vi.spyOn(fs, 'fstatSync').mockReturnValue(file as fs.Stats & fs.BigIntStats);
  const written = vi.spyOn(fs, 'writeSync').mockReturnValue(6);
  const listeners = process.stderr.listenerCount('error');
  for (let n = 0; n < 12; n++) writeToStandardError('line.\n');
  expect(written).toHaveBeenCalledTimes(12);
  expect(process.stderr.listenerCount('error')).toBe(listeners + 1);
});
