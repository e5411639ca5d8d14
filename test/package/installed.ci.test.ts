/**
 * The package as users install it into an empty project, from the tarball and from a git URL. The
 * README's examples run unchanged as ES modules and as CommonJS, its links resolve, old compilers
 * accept its types, and esbuild bundles it.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { transformWithOxc } from 'vite';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import {
  asInstance,
  firstExamples,
  guideExamples,
  root,
  runnable,
} from '../docs/guide-examples.ts';
import { until } from '../processes/waiting.ts';
import { sized } from '../soak/sized.ts';
import { untilFaultTolerant } from './fault-tolerance.ts';
import { NewProject, runMsMax } from './new-project.ts';
import { RuntimeProcesses, type Started } from './runtime-processes.ts';

/** The packages that docs/reference/platforms.md says to leave out of a bundle. */
const external = ['--external:lmdb', '--external:prom-client'];
/** The oldest supported compiler, and the module settings to test. */
const typescript = 'typescript@5.4.5';
const modes = [
  ['commonjs', 'node10', ['ts']],
  ['nodenext', 'nodenext', ['cts', 'mts']],
  ['node16', 'node16', ['cts', 'mts']],
  ['esnext', 'bundler', ['mts']],
] as const;
// In CI, packed.ci.test.ts also resolves every entry point in every mode.
const settings = modes.slice(0, sized({ short: 2, full: modes.length }));

/** Converts an example to CommonJS, where `await` needs an enclosing function. */
function asCommonJs(code: string): string {
  const body = code.replace(
    /^import (?:type )?\{([^}]*)\} from ("[^"]+"|'[^']+');?$/gm,
    (_, names: string, from) => `const {${names.replaceAll(' as ', ': ')}} = require(${from});`,
  );
  return `(async () => {\n${body}\n})();`;
}

const install = ['install', '--no-audit', '--no-fund', '--prefer-offline'];

/** Defines a project with nothing but the package, and tests that the first examples run in it. */
function installedFrom(sourceFor: (project: NewProject) => string): NewProject {
  const project = new NewProject();
  afterAll(() => project.remove());
  beforeAll(() => {
    project.npm('init', '-y');
    project.npm(...install, sourceFor(project));
  }, runMsMax);

  it.each(firstExamples)('runs the documentation example at $place', async ({ code }) => {
    const plain = (await transformWithOxc(code, 'example.ts')).code;
    const printed = project.runFile('example.mjs', plain);
    expect(printed).not.toBe('');
    expect(project.runFile('example.cjs', asCommonJs(plain))).not.toBe('');
  });
  return project;
}

// npm installs every development dependency, builds and packs, which takes minutes.
if (sized({ short: false, full: true })) {
  describe('the package, when installed from a git address', () => {
    installedFrom((project) => {
      // npm clones three times. Unlike from GitHub, it would copy the whole history each time.
      const clone = join(project.folder, 'quorate.git');
      project.run('git', ['clone', '--quiet', '--bare', '--depth=1', `file://${root}`, clone]);
      return `git+file://${clone}`;
    });
  });
}

describe('the package, when installed from a tarball', () => {
  const project = installedFrom((each) => each.tarball());
  describe('in a project with tools', () => testWithTools(project));
});

function testWithTools(project: NewProject): void {
  beforeAll(() => {
    project.npm(...install, typescript, '@types/node@20', 'esbuild@0.28.2');
  });

  const entryPoints = (): string[] => {
    const manifest = readFileSync(project.tool('quorate', 'package.json'), 'utf8');
    const { exports } = JSON.parse(manifest) as { exports: object };
    return Object.keys(exports)
      .filter((name) => !name.endsWith('.json'))
      .map((name) => `quorate${name.slice(1)}`);
  };

  it('exposes every entry point to CommonJS', () => {
    const program = entryPoints().map(
      (entryPoint) => `console.log(Object.keys(require('${entryPoint}')).length);`,
    );
    const counts = project.runFile('entry-points.cjs', program.join('\n')).trim().split('\n');
    expect(counts).toHaveLength(entryPoints().length);
    for (const count of counts) expect(Number(count)).toBeGreaterThan(0);
  });

  it.each(settings)(
    'has types that the oldest supported TypeScript accepts with module %s',
    (module, moduleResolution, extensions) => {
      const uses = entryPoints().map(
        (entryPoint, at) => `import * as d${at} from '${entryPoint}'; console.log(d${at});`,
      );
      const files = extensions.map((extension) => `entry-points.${extension}`);
      for (const file of files) writeFileSync(join(project.folder, file), uses.join('\n'));
      const how = ['--module', module, '--moduleResolution', moduleResolution, '--types', 'node'];
      const strict = ['--strict', '--noEmit', '--target', 'es2022', '--skipLibCheck', 'false'];
      const tsc = project.tool('typescript', 'bin', 'tsc');
      // The compiler's own declarations are large, and not under test.
      const args = [...files, '--skipDefaultLibCheck', ...strict, ...how];
      project.run(process.execPath, [tsc, ...args]);
    },
  );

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

  // The example uses a topic, which needs Quorate's own store commands, not just the etcd API.
  it('runs the getting-started example as three instances, which continue after one is killed', async () => {
    const example = guideExamples.find(({ place }) =>
      place.startsWith('docs/guides/getting-started.md'),
    )!;
    writeFileSync(join(project.folder, 'guide.mjs'), await runnable(example.code));
    const processes = new RuntimeProcesses({ command: process.execPath, args: [] }, project.folder);
    onTestFinished(() => processes.close());
    const live = new Map(
      ['a', 'b', 'c'].map((name) => [name, processes.start(...asInstance(name, 'guide.mjs'))]),
    );
    const ticks = ({ output }: Started) =>
      Array.from(output().matchAll(/^tick (\d+) from (\w)$/gm), ([, count, from]) => ({
        count: Number(count),
        from: from!,
      }));
    const allReceiveAfter = (last: number) =>
      until(`a tick after ${last} on every instance`, () =>
        [...live.values()].every((each) =>
          ticks(each).some(({ count, from }) => count > last && live.has(from)),
        ),
      );

    await allReceiveAfter(0);
    await untilFaultTolerant(join(project.folder, 'bucket'));
    const { count, from } = ticks(live.get('a')!).at(-1)!;
    await live.get(from)!.kill();
    live.delete(from);
    await allReceiveAfter(count);
  });

  it('has a README whose links resolve in the installed package', () => {
    const home = project.tool('quorate');
    const text = readFileSync(join(home, 'README.md'), 'utf8');
    const links = [...text.matchAll(/\]\((?!https?:)([^)#]+)[^)]*\)/g)].map(
      (match) => match[1] ?? '',
    );
    expect(links.length).toBeGreaterThan(0);
    expect(links.filter((link) => !existsSync(join(home, link)))).toEqual([]);
  });
}
