/** The error reference matches the code. */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { errorReference } from '../../scripts/error-reference.mjs';
import { documentedErrors } from '../../src/cli/error-remedies.ts';

const reference = errorReference(documentedErrors);

it('the generated error reference matches docs/reference/errors.md (npm run generate updates it)', () => {
  const page = readFileSync(new URL('../../docs/reference/errors.md', import.meta.url), 'utf8');
  expect(page.replaceAll('\r\n', '\n')).toContain(reference);
});

it('lists every error code exactly once', () => {
  const listed = Array.from(reference.matchAll(/^(?:\| )?`([\w-]+)`/gm), ([, code]) => code);
  expect(listed.sort()).toEqual(Object.keys(documentedErrors.codes).sort());
});
