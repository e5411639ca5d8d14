import { expect, test } from 'vitest';
import { diskError } from './system-errors.ts';

test.each([
  ['Too many open files', 'too-many-files'],
  ['No space left on device', 'disk-full'],
  ['Input/output error', 'disk-failed'],
])('"%s" from rmSync(), which has no code, becomes %s', (text, code) => {
  const error = Object.assign(new Error(`, Unknown error: ${text} 'a'`), { code: '' });
  expect(diskError(error, { doing: 'deleting', path: 'a' }).code).toBe(code);
});
