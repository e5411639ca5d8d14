/** Installs the package into an empty project, and runs the manual's first examples unchanged in it. */
import { transformWithOxc } from 'vite';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { firstExamples } from '../docs/guide-examples.ts';
import { NewProject, runMsMax } from './new-project.ts';

/** Converts an example to CommonJS, where `await` needs an enclosing function. */
function asCommonJs(code: string): string {
  const body = code.replace(
    /^import (?:type )?\{([^}]*)\} from ("[^"]+"|'[^']+');?$/gm,
    (_, names: string, from) => `const {${names.replaceAll(' as ', ': ')}} = require(${from});`,
  );
  return `(async () => {\n${body}\n})();`;
}

export const install = ['install', '--no-audit', '--no-fund', '--prefer-offline'];

/** Defines a project with nothing but the package, and tests that the first examples run in it. */
export function installedFrom(sourceFor: (project: NewProject) => string): NewProject {
  const project = new NewProject();
  afterAll(() => project.remove());
  beforeAll(() => {
    project.npm('init', '-y');
    project.npm(...install, '--allow-git=root', sourceFor(project));
  }, runMsMax);

  it.each(firstExamples)('runs the documentation example at $place', async ({ code }) => {
    const plain = (await transformWithOxc(code, 'example.ts')).code;
    const printed = project.runFile('example.mjs', plain);
    expect(printed).not.toBe('');
    expect(project.runFile('example.cjs', asCommonJs(plain))).not.toBe('');
  });
  return project;
}
