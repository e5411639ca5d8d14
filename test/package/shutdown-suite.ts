/** Stops the only replica of a store at awkward moments. None of them may leave it needing a restore. */
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, type TestContext, test } from 'vitest';
import { restoreCluster } from '../../src/cluster.ts';
import { silentLogger } from '../../src/ports/logger.ts';
import { openStore } from '../../src/store.ts';
import { freePort } from '../processes/ports.ts';
import type { Program } from '../processes/program.ts';
import { until } from '../processes/waiting.ts';

export const troubledApp = fileURLToPath(new URL('./programs/troubled-app.mjs', import.meta.url));
export const secret = 'a secret for this test';
/** Long enough for a request and its job on a busy machine. The endless item uses all of it. */
export const drainMs = 4_000;

export interface Launch {
  readonly trouble: string;
  readonly port: string;
  readonly dataDir: string;
  readonly bucket: string;
}

export interface ShutdownSubject {
  /** Runs a main file with `troubledApp`, whose listener serves /troubled. */
  launch(launch: Launch): Program;
  /** The exit code after each trouble: null for the signal, and `stays` if the process must not exit. */
  readonly ends: Readonly<Record<string, number | null | 'stays'>>;
}

export function shutdownSuite({ launch, ends }: ShutdownSubject): void {
  async function replica(trouble: string, { onTestFinished }: TestContext) {
    const folder = mkdtempSync(join(tmpdir(), 'quorate-shutdown-'));
    const [dataDir, bucket] = [join(folder, 'data'), join(folder, 'bucket')];
    const local = { listen: '127.0.0.1:0', secret, thread: false, logger: silentLogger };
    const open = (name: string) =>
      openStore({ ...local, dataDir: join(folder, name), cluster: { bucket } });
    await (await open('earlier')).close();
    const port = String(await freePort());
    const program = launch({ trouble, port, dataDir, bucket });
    onTestFinished(async () => {
      await program.end('SIGKILL');
      rmSync(folder, { recursive: true, force: true });
    });
    const isSealed = () =>
      restoreCluster({ bucket, dryRun: true }).then(
        ({ source }) => source === 'sealed',
        () => false,
      );
    return {
      ...{ program, dataDir, open },
      get: (path: string) =>
        fetch(`http://127.0.0.1:${port}/troubled${path}`, {
          headers: path === '/events' ? { accept: 'text/event-stream' } : {},
        }),
      logged: (...lines: string[]) =>
        until(lines.join(), () => {
          if (!program.running) throw new Error(`it has ended:\n${program.log}`);
          return lines.every((line) => program.log.includes(line));
        }),
      async stop(): Promise<void> {
        program.signal('SIGTERM');
        if (ends[trouble] === 'stays') {
          await until('the deadline', () => program.log.includes('closing the store although'));
          await until('the seal', isSealed);
          expect(program.running).toBe(true);
        } else expect(await program.ended(), program.log).toBe(ends[trouble]);
        expect(await isSealed(), program.log).toBe(true);
      },
    };
  }

  describe.concurrent('the backup is sealed after SIGTERM', () => {
    test('with a hook that hangs', async (context) => {
      const { logged, stop } = await replica('hang', context);
      await logged('item runs');
      await stop();
    });

    test('while the store opens', async (context) => {
      const { dataDir, stop } = await replica('setup', context);
      await until('the data directory', () => existsSync(dataDir));
      await stop();
    });

    test.for(['setup', 'start'])(
      'while the application is stuck in its %s',
      async (stage, context) => {
        const { logged, stop } = await replica(stage, context);
        await logged(`stuck in ${stage}`);
        await stop();
      },
    );

    test('with a hook that throws', async (context) => {
      const { program, logged, stop } = await replica('throw', context);
      await logged('item runs');
      await stop();
      expect(program.log).toContain('the database did not close');
    });

    test('with an open stream, and a request that awaits a job', async (context) => {
      const { program, logged, get, stop, open } = await replica('none', context);
      await logged('item runs', 'leader runs', 'serving');
      const stream = (await get('/events')).text().catch(() => 'cut');
      const response = get('/job').then((each) => each.text());
      await logged('request arrived');
      await stop();
      expect([await response, await stream]).toEqual(['job done', 'cut']);
      for (const handler of ['item', 'leader'])
        expect(program.log).toContain(`${handler} stopped before the database`);
      expect(program.log).toContain('database closed');
      const next = await open('next');
      const item = await next
        .queue('endless')
        .get('endless')
        .finally(() => next.close());
      expect(item?.state).toBe('waiting');
    });
  });
}
