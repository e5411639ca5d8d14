/** The main file that `quorate init` prints, and scripts that end with `process.exit()`. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { restoreCluster } from '../../src/cluster.ts';
import { silentLogger } from '../../src/ports/logger.ts';
import { openStore } from '../../src/store.ts';
import { Program } from '../processes/program.ts';
import { drainMs, secret, shutdownSuite, troubledApp } from './shutdown-suite.ts';

const root = join(import.meta.dirname, '../..');
const folder = mkdtempSync(join(tmpdir(), 'quorate-service-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

beforeAll(() => {
  mkdirSync(join(folder, 'node_modules'));
  symlinkSync(root, join(folder, 'node_modules/quorate'));
  const init = ['dist/cli/main.js', 'init', 'kubernetes', '--app', '--bucket', 's3://b/p'];
  const printed = execFileSync(process.execPath, init, { cwd: root, encoding: 'utf8' });
  const main = /needs these lines:\n((?:#.*\n)+)/
    .exec(printed)![1]!
    .replace(/^#/gm, '')
    .replace('runService({', `runService({ host: '127.0.0.1', drainMs: ${drainMs}, graceMs: 1000,`)
    .replace('advertise: env.POD_IP,', "listen: '127.0.0.1:0',")
    .replace(
      /return \(request.*/,
      `await reach('setup');
      const app = troubledApp(store);
      onClose(app.closeDatabase);
      await app.start();
      return app.listener;`,
    );
  const imports = `import { reach, troubledApp } from '${pathToFileURL(troubledApp)}';`;
  writeFileSync(join(folder, 'main.mjs'), `${imports}\n${main}\nconsole.log('serving');`);
});

describe('the printed main file', () =>
  shutdownSuite({
    launch: ({ trouble: TROUBLE, port: PORT, dataDir, bucket }) => {
      const store = { STORE_DATA_DIR: dataDir, STORE_BUCKET: bucket, STORE_SECRET: secret };
      return new Program('main', join(folder, 'main.mjs'), [], '', {
        env: { TROUBLE, PORT, ...store },
      });
    },
    ends: { setup: 0, start: 0, none: 0, throw: 1, hang: 0 },
  }));

describe('process.exit()', () => {
  const optionsOf = (name: string, dataDir = 'data') => ({
    dataDir: join(folder, name, dataDir),
    cluster: { bucket: join(folder, name, 'bucket') },
    sessionTtlMs: 1_000,
  });
  const local = { thread: false, logger: silentLogger };
  function script(name: string, code: string): Program {
    const path = join(folder, `${name}.mjs`);
    const open = `(await import('quorate/store')).openStore(${JSON.stringify(optionsOf(name))})`;
    writeFileSync(path, `const open = async () => ${open};\nconst store = await open();\n${code}`);
    const program = new Program(name, path, [], 'opened');
    onTestFinished(async () => void (await program.end('SIGKILL')));
    return program;
  }
  const sourceOf = (name: string) =>
    restoreCluster({ bucket: optionsOf(name).cluster.bucket, dryRun: true }).then(
      ({ source }) => source,
      () => 'running',
    );

  test('with code 0 seals the backup, and a running handler counts as crashed', async () => {
    const program = script(
      'zero',
      `await open();
      const jobs = store.queue('jobs');
      await jobs.push(1, { id: 'job' });
      await jobs.work(() => process.exit(0));`,
    );
    expect(await program.ended(), program.log).toBe(0);
    expect(await sourceOf('zero')).toBe('sealed');
    const next = await openStore({ ...optionsOf('zero', 'next'), ...local });
    onTestFinished(() => next.close());
    const jobs = next.queue('jobs');
    void jobs.work((_, run) => `attempt ${run.attempt}`);
    expect(await jobs.result('job')).toBe('attempt 2');
  });

  test('with another code is a crash, unless the store is closing', async () => {
    const closing = script('closing', 'void store.close();\nprocess.exit(1);');
    expect(await script('one', 'process.exit(1);').ended()).toBe(1);
    expect(await sourceOf('one')).not.toBe('sealed');
    expect(await closing.ended()).toBe(1);
    expect(await sourceOf('closing')).toBe('sealed');
  });

  test('leaves the member to a process that shares the directory', async () => {
    const code = "process.on('SIGTERM', () => process.exit(0));\nconsole.log('opened');";
    const owner = await script('shared', code).ready();
    const heir = await openStore({ ...optionsOf('shared'), ...local });
    onTestFinished(() => heir.close());
    const [before] = await heir.members();
    expect(await owner.end('SIGTERM')).toBe(0);
    expect(await sourceOf('shared')).not.toBe('sealed');
    expect(await heir.members()).toMatchObject([{ id: before!.id }]);
  });
});
