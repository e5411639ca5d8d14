/** Development uses a current Node. These tests keep the package working on the oldest that it supports. */
import { cpSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { NewProject } from './new-project.ts';
import { node, oldestNodeVersion } from './runtimes.ts';
import { smoke } from './smoke.ts';

const root = join(import.meta.dirname, '../..');
const project = new NewProject();
afterAll(() => project.remove());

describe("with that Node's types", () => {
  const typeRoot = join(project.folder, 'types');
  beforeAll(() => {
    cpSync(project.unpack('@types/node@20.19.43'), join(typeRoot, 'node'), { recursive: true });
    const fetchTypes = join(typeRoot, 'node', 'node_modules', 'undici-types');
    cpSync(project.unpack('undici-types@6.21.0'), fetchTypes, { recursive: true });
  });

  function typeCheck(...include: string[]): string {
    const settings = {
      extends: join(root, 'tsconfig.json'),
      compilerOptions: { target: 'ES2022', lib: ['ES2023'], typeRoots: [typeRoot], rootDir: '/' },
      include,
      exclude: [join(root, '**/*.test.ts')],
    };
    writeFileSync(join(project.folder, 'tsconfig.json'), JSON.stringify(settings));
    return project.run(process.execPath, [join(root, 'node_modules/typescript/bin/tsc')]);
  }
  const sources = ['types', 'src'].map((path) => join(root, path));

  it('the source compiles', () => {
    expect(typeCheck(...sources)).toBe('');
  });

  it('a call that only a newer Node has does not', () => {
    const calls = [
      "import { globSync } from 'node:fs';",
      'globSync([]);',
      'Promise.withResolvers();',
      'Map.groupBy([], String);',
    ];
    writeFileSync(join(project.folder, 'newer.mts'), calls.join('\n'));
    expect(() => typeCheck(...sources, 'newer.mts')).toThrow(/globSync.*withResolvers.*groupBy/s);
  });
});

it('builds the package, as an install from git does', () => {
  const checkout = join(project.folder, 'checkout');
  const tracked = project.run('git', ['ls-tree', '--name-only', 'HEAD'], { cwd: root });
  for (const name of tracked.trim().split('\n')) {
    cpSync(join(root, name), join(checkout, name), { recursive: true });
  }
  symlinkSync(join(root, 'node_modules'), join(checkout, 'node_modules'), 'junction');
  const { command } = node(project, oldestNodeVersion);
  const build = "import { setUp } from './scripts/set-up.mjs'; await setUp({ install: false });";
  project.run(command, ['--input-type=module', '--eval', build], { cwd: checkout });
  expect(project.run(command, ['dist/cli/main.js', '--help'], { cwd: checkout })).toContain(
    'serve',
  );
});

it('passes the smoke test', () => {
  project.installPackage();
  return smoke(project, node(project, oldestNodeVersion));
});
