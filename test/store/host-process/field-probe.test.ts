/** The generated list of the field names that an addition to `Object.prototype` can collide with. */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { fieldProbe, fieldProbePath } from '../../../scripts/field-probe.mjs';

it('the field probe is current (run `npm run generate`)', () => {
  expect(readFileSync(fieldProbePath, 'utf8')).toBe(fieldProbe());
});
