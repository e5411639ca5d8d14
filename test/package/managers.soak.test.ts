/** Installs the package with Yarn and pnpm, as the manual says. installed.release.test.ts uses npm. */
import { readFileSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { afterAll, describe, expect, onTestFinished, test } from 'vitest';
import { NewProject } from './new-project.ts';

const root = join(import.meta.dirname, '../..');
const settings = /^allowBuilds:.*?(?=```)/ms.exec(
  readFileSync(join(root, 'docs/reference/platforms.md'), 'utf8'),
)![0];
const program = `import { openStore } from 'quorate/store';
  const store = await openStore({ dataDir: 'data', cluster: { bucket: './bucket' } });
  console.log('count', await store.counter('n').add());
  await store.close();`;

describe.each([
  ['yarn@1', 'yarn'],
  ['@yarnpkg/cli-dist@4', 'yarn'],
  ['pnpm@10', 'pnpm'],
  ['pnpm@11', 'pnpm'],
])('%s', (spec, command) => {
  const tools = new NewProject();
  afterAll(() => tools.remove());

  function gitSource(): string {
    const clone = join(tools.folder, 'quorate.git');
    tools.run('git', ['clone', '--quiet', '--bare', '--depth=1', `file://${root}`, clone]);
    // Yarn 4 needs a host, which git ignores in a file URL.
    const host = spec.startsWith('@yarnpkg') ? '127.0.0.1' : '';
    return `git+file://${host}${clone}#${tools.run('git', ['-C', clone, 'rev-parse', 'HEAD']).trim()}`;
  }

  test.for(['tarball', 'git URL'])('installs a %s', (kind) => {
    const project = new NewProject();
    onTestFinished(() => project.remove());
    for (const { folder } of [tools, project])
      writeFileSync(join(folder, 'package.json'), '{ "private": true }');
    tools.npm('install', '--no-audit', '--no-fund', '--prefer-offline', spec);
    const source = kind === 'tarball' ? tools.tarball() : gitSource();
    const own =
      kind === 'tarball' ? settings.split('  #')[0]! : settings.replace('git+URL#COMMIT', source);
    if (command === 'pnpm') writeFileSync(join(project.folder, 'pnpm-workspace.yaml'), own);
    // Each tool has its own setting for the registry.
    const registry = tools.npm('config', 'get', 'registry', '--silent').trim();
    const env = [
      `PATH=${tools.tool('.bin')}${delimiter}${process.env.PATH}`,
      `pnpm_config_registry=${registry}`,
      `${spec === 'yarn@1' ? 'YARN_REGISTRY' : 'YARN_NPM_REGISTRY_SERVER'}=${registry}`,
      'YARN_ENABLE_TELEMETRY=0',
      'YARN_APPROVED_GIT_REPOSITORIES=**/quorate.git',
    ];
    project.run('env', [...env, command, 'add', command === 'yarn' ? `quorate@${source}` : source]);
    writeFileSync(join(project.folder, 'main.mjs'), program);
    const node = command === 'yarn' ? ['yarn', 'node'] : [process.execPath];
    expect(project.run('env', [...env, ...node, 'main.mjs'])).toContain('count 1');
  });
});
