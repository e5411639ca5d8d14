/** The committed code in src/etcd/proto/gen matches what is generated from the .proto files. */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { generate } from '../../scripts/generate.mjs';

const committed = join(import.meta.dirname, '../../src/etcd/proto/gen');
const folder = mkdtempSync(join(tmpdir(), 'quorate-generated-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

function filesBelow(root: string): Record<string, string> {
  const paths = readdirSync(root, { recursive: true, encoding: 'utf8' });
  return Object.fromEntries(
    paths
      .filter((path) => path.endsWith('.ts'))
      .sort()
      .map((path) => [path, readFileSync(join(root, path), 'utf8')]),
  );
}

test('the committed code matches the output of `npm run generate`', () => {
  generate(folder);
  expect(filesBelow(committed)).toEqual(filesBelow(folder));
});
