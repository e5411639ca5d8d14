/** The Nest example and the module's lifecycle, installed from the tarball into a CommonJS project. */
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { restoreCluster } from '../../src/cluster.ts';
import { Program } from '../processes/program.ts';
import { until } from '../processes/waiting.ts';
import { sized } from '../soak/sized.ts';
import { deployNestReplicas } from './nest-deploy.ts';
import { NewProject, runMsMax } from './new-project.ts';
import { drainMs, secret, shutdownSuite, troubledApp } from './shutdown-suite.ts';
import { orNewest, usesNewest } from './versions.ts';

const example = join(import.meta.dirname, '../../examples/nest');
const pinned: string = JSON.parse(readFileSync(join(example, 'package.json'), 'utf8')).dependencies[
  '@nestjs/core'
];

/** A release and the soak tier run everything. CI runs the shutdown suite only on `runService()`. */
const isThorough = sized({ short: usesNewest, full: true });

const troubledProvider = `{
  provide: 'troubled',
  inject: ['QuorateStore', require('@nestjs/core').HttpAdapterHost],
  async useFactory(store, { httpAdapter }) {
    const { reach, troubledApp } = await import('${pathToFileURL(troubledApp)}');
    await reach('setup');
    const app = troubledApp(store);
    httpAdapter.use('/troubled', app.listener);
    return { onApplicationBootstrap: app.start, onModuleDestroy: app.closeDatabase };
  },
}`;

describe.each(sized({ short: [pinned], full: [pinned, '11', '10'] }))(
  'Nest %s',
  { timeout: runMsMax },
  (version) => {
    const project = new NewProject();
    const cwd = project.folder;
    afterAll(() => project.remove());
    beforeAll(() => {
      cpSync(example, cwd, { recursive: true });
      const nest = ['common', 'core', 'platform-express', 'testing'].map((name) =>
        orNewest(`@nestjs/${name}@${version}`),
      );
      project.npm(
        'install',
        '--no-audit',
        '--no-fund',
        '--prefer-offline',
        '--ignore-scripts',
        project.tarball(),
        ...nest,
      );
      cpSync(
        join(import.meta.dirname, 'programs/nest-lifecycle.mts.txt'),
        join(cwd, 'lifecycle.mts'),
      );
      project.npm('run', 'prestart');
      const main = readFileSync(join(cwd, 'dist/main.js'), 'utf8')
        .replace('providers: [', `providers: [${troubledProvider}, `)
        .replace('listening on port', 'serving on port');
      writeFileSync(join(cwd, 'dist/troubled.js'), main);
    }, runMsMax);

    if (isThorough) {
      shutdownSuite({
        launch: ({ trouble: TROUBLE, port: PORT, dataDir: DATA_DIR, bucket: STORE_BUCKET }) => {
          const FLEET = JSON.stringify({ secret, drainMs, listen: '127.0.0.1:0' });
          const env = { TROUBLE, PORT, HOST: '127.0.0.1', DATA_DIR, STORE_BUCKET, FLEET };
          return new Program('nest', join(cwd, 'dist/troubled.js'), [], '', { cwd, env });
        },
        // Before version 12, Nest exits with 1 as soon as a hook throws.
        ends: {
          setup: null,
          start: null,
          none: null,
          throw: Number.parseInt(version, 10) < 12 ? 1 : null,
          hang: 'stays',
        },
      });

      test('three replicas keep their cache and schedules through a rolling deploy', () =>
        deployNestReplicas(cwd));
    }

    test('the example compiles, and finishes its jobs through a kill and SIGTERM', async () => {
      const env = { PORT: '0', HOST: '127.0.0.1', CONSOLE: 'read' };
      const app = new Program('nest', join(cwd, 'dist/main.js'), [], 'listening on port', {
        cwd,
        env,
      });
      onTestFinished(async () => void (await app.end('SIGKILL')));
      const url = () => `http://127.0.0.1:${app.log.match(/(?<=listening on port )\d+/g)!.at(-1)}/`;
      const startJob = async (): Promise<string> => {
        const id = await (await fetch(url(), { method: 'POST' })).text();
        await until('the job to start', () => app.log.includes(`writing ${id}`));
        return id;
      };
      await app.ready();
      await startJob();
      await app.end('SIGKILL');
      await app.restart();
      await until(
        'the job to finish',
        async () => (await (await fetch(url())).text()) === 'reports: 1\n',
      );

      const headers = { 'content-type': 'application/json' };
      const live = await fetch(`${url()}console/api/live`, { method: 'POST', headers, body: '{}' });
      expect(live.status).toBe(200);
      live.text().catch(() => {});
      const id = await startJob();
      await app.end('SIGTERM');
      expect(app.log).toContain(`finished ${id}`);
      expect(app.log).toContain('[Quorate]');
      expect(await restoreCluster({ bucket: join(cwd, 'bucket'), dryRun: true })).toMatchObject({
        source: 'sealed',
      });

      // A restore stops the store, and the platform must then restart the process.
      await app.restart();
      await restoreCluster({ bucket: join(cwd, 'bucket'), force: true });
      expect(await app.ended()).toBe(1);
    });

    test('ES modules with memoryStore() start and stop in order, as the manual shows', () => {
      const page = readFileSync(join(example, '../../docs/guides/nestjs.md'), 'utf8');
      writeFileSync(
        join(cwd, 'manual.mts'),
        page.match(/(?<=```typescript\n).*?(?=```)/gs)!.join(''),
      );
      const flags =
        '--ignoreConfig --strict --skipLibCheck --experimentalDecorators --emitDecoratorMetadata --module nodenext --target es2022 --types node';
      const tsc = join(import.meta.dirname, '../../node_modules/typescript/bin/tsc');
      project.run(process.execPath, [tsc, 'lifecycle.mts', 'manual.mts', ...flags.split(' ')]);
      expect(project.run(process.execPath, ['lifecycle.mjs'])).toContain('passed');
      expect(project.run(process.execPath, ['manual.mjs'])).toContain('sending welcome to');
    });
  },
);
