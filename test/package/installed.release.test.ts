/**
 * The package as users install it into an empty project, from the tarball and from a git URL. The
 * manual's examples run unchanged as ES modules and as CommonJS, its links resolve, old compilers
 * accept its types, and esbuild bundles it.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { root } from '../docs/guide-examples.ts';
import { sized } from '../soak/sized.ts';
import { install, installedFrom } from './installed.ts';
import type { NewProject } from './new-project.ts';

/** The packages that docs/reference/platforms.md says to leave out of a bundle. */
const external = ['--external:lmdb', '--external:@prometheus-io/client'];
/** The oldest supported compiler, and the module settings to test. */
const typescript = 'typescript@5.4.5';
const modes = [
  ['commonjs', 'node10', ['ts']],
  ['nodenext', 'nodenext', ['cts', 'mts']],
  ['node16', 'node16', ['cts', 'mts']],
  ['esnext', 'bundler', ['mts']],
] as const;
// packed.release.test.ts also resolves every entry point in every mode.
const settings = modes.slice(0, sized({ short: 2, full: modes.length }));

describe('the package, when installed from a git commit', () => {
  installedFrom((project) => {
    // npm clones three times. Unlike from GitHub, it would copy the whole history each time.
    const clone = join(project.folder, 'quorate.git');
    project.run('git', ['clone', '--quiet', '--bare', '--depth=1', `file://${root}`, clone]);
    return `git+file://${clone}#${project.run('git', ['-C', clone, 'rev-parse', 'HEAD']).trim()}`;
  });
});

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
