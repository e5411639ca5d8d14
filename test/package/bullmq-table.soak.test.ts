/** Runs each row of the manual's BullMQ table on both systems. */
import { spawn, spawnSync } from 'node:child_process';
import { cpSync, existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { until } from '../processes/waiting.ts';
import { NewProject } from './new-project.ts';

const page = readFileSync(join(import.meta.dirname, '../../docs/guides/redis.md'), 'utf8');
const rows = /^\| BullMQ \|.*?(?=\n\n)/ms
  .exec(page)![0]
  .split('\n')
  .slice(2)
  .map((line) =>
    line
      .split('|')
      .slice(1)
      .map((cell) => cell.trim()),
  );

test('the outcomes agree, or the row states the difference', async (context) => {
  context.skip(spawnSync('redis-server', ['--version']).status !== 0, 'needs redis-server');
  const project = new NewProject();
  onTestFinished(() => project.remove());
  project.installPackage('bullmq@6.9.14', 'ioredis@6.2.0');
  const socket = join(project.folder, 'redis.sock');
  const redis = spawn('redis-server', ['--port', '0', '--unixsocket', socket, '--save', ''], {
    cwd: project.folder,
    stdio: 'ignore',
  });
  onTestFinished(() => void redis.kill('SIGKILL'));
  await until('Redis to listen', () => existsSync(socket));
  cpSync(
    join(import.meta.dirname, 'programs/bullmq-rows.mjs.txt'),
    join(project.folder, 'rows.mjs'),
  );
  project.run(process.execPath, ['rows.mjs']);
  const outcomes: { row: string; expected: string[]; found: string[] }[] = JSON.parse(
    readFileSync(join(project.folder, 'outcomes.json'), 'utf8'),
  );
  // The dashboards have no outcome to compare.
  for (const [name, , difference] of rows.filter(([first]) => first !== 'bull-board')) {
    const own = outcomes.filter(({ row }) => name!.includes(row));
    expect.soft(own, name).not.toEqual([]);
    for (const { expected, found } of own) {
      expect.soft(found, name).toEqual(expected);
      if (found[0] !== found[1]) expect.soft(difference, name).not.toBe('');
    }
  }
});
