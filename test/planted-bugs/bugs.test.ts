/** The catalogue matches the built code. */

import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { plantedBugs } from './catalogue.ts';

const built = (path: string): string =>
  fileURLToPath(new URL(`../../dist/${path}`, import.meta.url));

describe('the catalogue of planted bugs', () => {
  it('has at least 24 bugs with unique names', () => {
    expect(new Set(plantedBugs.map(({ name }) => name)).size).toBe(plantedBugs.length);
    expect(plantedBugs.length).toBeGreaterThanOrEqual(24);
  });

  it.each(plantedBugs)(
    'each source patch of the bug "$name" matches the built code exactly once',
    ({ plants }) => {
      for (const { module, find, replace } of plants) {
        const text = readFileSync(built(`src/${module}.js`), 'utf8');
        expect(text.split(find).length - 1).toBe(1);
        expect(text.replace(find, () => replace)).not.toBe(text);
      }
    },
  );
});
