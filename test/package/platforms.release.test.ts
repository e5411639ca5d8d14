/** The packed package on every supported runtime, under Jest, and without native code. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { sized } from '../soak/sized.ts';
import { NewProject } from './new-project.ts';
import { RuntimeProcesses } from './runtime-processes.ts';
import { bun, deno, node, oldestNodeVersion, type Runtime } from './runtimes.ts';
import { smoke } from './smoke.ts';

const project = new NewProject();
beforeAll(() => project.installPackage('jest@30.5.2'));
afterAll(() => project.remove());

it('passes the smoke test on the oldest Node', () =>
  smoke(project, node(project, oldestNodeVersion)));
it('passes the smoke test on the newest Node', () => smoke(project, node(project, 'latest')));

describe.each([
  { name: 'Bun', install: bun, unsupported: /^$/ },
  { name: 'Deno', install: deno, unsupported: /revocation|cipherSuites/i },
])('on $name', ({ install, unsupported }) => {
  let runtime: Runtime;
  beforeAll(() => {
    runtime = install(project);
  });

  it('passes the smoke test', () =>
    smoke(project, runtime, { servers: sized({ short: false, full: true }) }));

  it("delivers a call that is made while the store's thread is still loading", async () => {
    const built = new URL('../../dist/src/', import.meta.url).href;
    writeFileSync(
      join(project.folder, 'early-call.mjs'),
      `import process from 'node:process';
       import { startStoreThread } from '${built}platform/process/store-thread.js';
       import { Channel } from '${built}store/backends/thread/channel.js';
       setTimeout(() => process.exit(1), 30_000);
       await new Channel(startStoreThread()).call('ping', undefined);
       process.exit(0);`,
    );
    // Only a thread without cached code loads for long enough.
    const env = { ...runtime.env, DENO_DIR: join(project.folder, 'empty-cache') };
    await new RuntimeProcesses({ ...runtime, env }, project.folder).run('early-call.mjs');
  });

  it('rejects simulateStore()', async () => {
    writeFileSync(
      join(project.folder, 'simulation.mjs'),
      `import { simulateStore } from 'quorate/testing';
       await simulateStore({ start() {}, workload() {} }).catch((error) => console.log(error.message));`,
    );
    const output = await new RuntimeProcesses(runtime, project.folder).run('simulation.mjs');
    expect(output).toContain('run this test with Node');
  });

  it('enforces each TLS option, or rejects it as unsupported', async () => {
    const output = await new RuntimeProcesses(runtime, project.folder).run(
      fileURLToPath(new URL('./programs/tls-options.mjs', import.meta.url)),
      // The program loads internal modules, which the package has only in bundled form.
      fileURLToPath(new URL('../..', import.meta.url)),
      fileURLToPath(new URL('../ports/certificates', import.meta.url)),
      process.execPath,
    );
    const report: object = JSON.parse(output.trim().split('\n').at(-1)!);
    const expected = Object.keys(report).map((name) => [
      name,
      unsupported.test(name) ? 'unsupported' : 'enforced',
    ]);
    expect(report).toEqual(Object.fromEntries(expected));
  });
});

describe('under Jest without configuration', () => {
  const esm = readFileSync(new URL('./programs/jest-suite.mjs', import.meta.url), 'utf8');
  const cjs = esm
    .replace(/^import (.*) from (.*);$/gm, 'const $1 = require($2);')
    .replace("Reflect.get(import.meta, 'jest')", 'jest')
    .replace('QuorateError as', 'QuorateError:');

  const modes: [extension: string, code: string, flags: string[]][] = [
    ['cjs', cjs, []],
    ['mjs', esm, ['--experimental-vm-modules']],
  ];

  // Only the CommonJS mode has a build of its own.
  it.each(sized({ short: modes.slice(0, 1), full: modes }))(
    'two .%s test files that use the package pass in one process',
    (extension, code, flags) => {
      // Two files in one process: each gets a new sandbox, and they share the native code.
      const files = ['first', 'second'].map((name) => `${name}.test.${extension}`);
      for (const file of files) writeFileSync(join(project.folder, file), code);
      const jest = [project.tool('jest', 'bin', 'jest.js'), '--runInBand', '--testTimeout=60000'];
      expect(project.run(process.execPath, [...flags, ...jest, ...files])).toContain('12 passed');
    },
  );
});

it('gives `require` and `import` the same module on Node, and Jest every entry point', () => {
  project.runFile(
    'entries.cjs',
    `const assert = require('node:assert/strict');
     for (const [entry, target] of Object.entries(require('quorate/package.json').exports)) {
       if (entry.endsWith('.json')) continue;
       const name = 'quorate' + entry.slice(1);
       assert.ok(target.require, name + ' has no "require" condition in package.json');
       assert.match(require.resolve(name), /dist.src/);
       const bundled = require('./node_modules/quorate/' + target.require.default);
       assert.deepEqual(Object.keys(bundled).sort(), Object.keys(require(name)));
     }`,
  );
});

it('needs native code only for a store on disk, and explains a failure to load it', () => {
  const output = project.runFile(
    'no-native.mjs',
    `process.dlopen = () => { throw new Error('no native code'); };
     for (const entry of ['', '/server', '/client', '/gossip']) await import('quorate' + entry);
     const { memoryStore, openStore } = await import('quorate/store');
     const store = memoryStore();
     await store.put('key', 'value');
     await store.close();
     await openStore({ name: 'a', dataDir: 'no-native', listen: '127.0.0.1:0' })
       .catch((error) => console.log('rejected:', error.code, error.message));`,
  );
  expect(output).toMatch(/rejected: unsupported-platform .*no native code.*glibc 2\.34/);
});
