/**
 * The package where users have it: installed by npm into an empty project, once from the tarball and
 * once from a git address. There the examples of the README run as they stand, as ES modules and as
 * CommonJS; its links lead somewhere; old compilers take its types, and esbuild bundles it.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { transformWithOxc } from 'vite';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { examplesOf } from '../tidy/examples.ts';
import { readProject } from '../tidy/project.ts';
import { NewProject } from './new-project.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));
const examples = examplesOf(readProject(root, [])).filter(({ place }) =>
  place.startsWith('README.md:'),
);

/** What must be left outside a bundle: README's words on bundling name the same. */
const external = ['--external:lmdb', '--external:prom-client'];
/** The oldest compiler that the types are promised for, and the settings. */
const typescript = 'typescript@5.4.5';
const settings = [
  ['nodenext', 'nodenext'],
  ['esnext', 'bundler'],
] as const;

/** An example in the older form of modules, in which `await` needs a function around it. */
function asCommonJs(code: string): string {
  const body = code.replace(
    /^import (?:type )?\{([^}]*)\} from ("[^"]+"|'[^']+');?$/gm,
    (_, names: string, from) => `const {${names.replaceAll(' as ', ': ')}} = require(${from});`,
  );
  return `(async () => {\n${body}\n})();`;
}

const sources = {
  'a tarball': (project: NewProject) => project.tarball(),
  'a git address': () => `git+file://${root}`,
};

describe.each(Object.entries(sources))('installed from %s', (_, sourceFor) => {
  const project = new NewProject();
  afterAll(() => project.remove());
  beforeAll(() => {
    project.npm('init', '-y');
    project.npm('install', '--no-audit', '--no-fund', '--prefer-offline', sourceFor(project));
    // From a git address npm installs and builds everything once more.
  }, 900_000);

  it.each(examples)('runs the example at $place', async ({ code }) => {
    const plain = (await transformWithOxc(code, 'example.ts')).code;
    const printed = project.runFile('example.mjs', plain);
    expect(printed).not.toBe('');
    expect(project.runFile('example.cjs', asCommonJs(plain))).not.toBe('');
  });
});

describe('installed in a project with tools', () => {
  const project = new NewProject();
  afterAll(() => project.remove());
  beforeAll(() => {
    project.npm('init', '-y');
    const tools = [typescript, '@types/node@20', 'esbuild@0.28.2'];
    const tarball = sources['a tarball'](project);
    project.npm('install', '--no-audit', '--no-fund', '--prefer-offline', tarball, ...tools);
  });

  const doors = (): string[] => {
    const manifest = readFileSync(project.tool('quorate', 'package.json'), 'utf8');
    const { exports } = JSON.parse(manifest) as { exports: object };
    return Object.keys(exports)
      .filter((name) => !name.endsWith('.json'))
      .map((name) => `quorate${name.slice(1)}`);
  };

  it('gives CommonJS every door', () => {
    const program = doors().map((door) => `console.log(Object.keys(require('${door}')).length);`);
    const counts = project.runFile('doors.cjs', program.join('\n')).trim().split('\n');
    expect(counts).toHaveLength(doors().length);
    for (const count of counts) expect(Number(count)).toBeGreaterThan(0);
  });

  it.each(settings)('has types for an old compiler with module %s', (module, moduleResolution) => {
    const uses = doors().map(
      (door, at) => `import * as d${at} from '${door}'; console.log(d${at});`,
    );
    writeFileSync(join(project.folder, 'doors.mts'), uses.join('\n'));
    const how = ['--module', module, '--moduleResolution', moduleResolution, '--types', 'node'];
    const strict = ['--strict', '--noEmit', '--target', 'es2022', '--skipLibCheck', 'false'];
    const tsc = project.tool('typescript', 'bin', 'tsc');
    project.run(process.execPath, [tsc, 'doors.mts', ...strict, ...how]);
  });

  it.each(['esm', 'cjs'])('is bundled by esbuild as %s', async (format) => {
    const code = `
      import { machine, openMember } from 'quorate';
      const one = machine({ state: { n: 0 }, commands: { inc: (state) => ++state.n }, queries: {} });
      async function main() {
        const member = await openMember({ name: 'a', dataDir: './data-${format}' });
        const group = await member.group('one', one);
        console.log('now', await group.commands.inc());
        await member.close();
      }
      main();`;
    writeFileSync(join(project.folder, 'app.mjs'), code);
    const bundle = `bundle.${format === 'esm' ? 'mjs' : 'cjs'}`;
    const how = ['--bundle', '--platform=node', `--format=${format}`, `--outfile=${bundle}`];
    project.run(project.tool('.bin', 'esbuild'), ['app.mjs', ...how, ...external]);
    expect(project.run(process.execPath, [bundle])).toContain('now 1');
  });

  it('has a README whose links lead to what was installed', () => {
    const home = project.tool('quorate');
    const text = readFileSync(join(home, 'README.md'), 'utf8');
    const links = [...text.matchAll(/\]\((?!https?:)([^)#]+)[^)]*\)/g)].map(
      (match) => match[1] ?? '',
    );
    expect(links.length).toBeGreaterThan(0);
    expect(links.filter((link) => !existsSync(join(home, link)))).toEqual([]);
  });
});
