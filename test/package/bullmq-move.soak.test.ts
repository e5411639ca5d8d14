/** Runs the recipe for moving from BullMQ and back, on real Redis. */
import { spawn, spawnSync } from 'node:child_process';
import { cpSync, existsSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { Program } from '../processes/program.ts';
import { until } from '../processes/waiting.ts';
import { NewProject, runMsMax } from './new-project.ts';

const page = join(import.meta.dirname, '../../docs/guides/recipes/from-bullmq.md');

test('every job in flight runs once, although each forward loses its first reply', {
  timeout: runMsMax,
}, async (context) => {
  context.skip(spawnSync('redis-server', ['--version']).status !== 0, 'needs redis-server');
  const project = new NewProject();
  const cwd = project.folder;
  onTestFinished(() => project.remove());
  const quiet = ['--no-audit', '--no-fund', '--ignore-scripts', '--prefer-offline'];
  project.npm('install', '--prefix', cwd, ...quiet, 'bullmq@6.9.14', 'ioredis@6.2.0');
  symlinkSync(join(import.meta.dirname, '../..'), project.tool('quorate'));
  const socket = join(cwd, 'redis.sock');
  const redis = spawn('redis-server', ['--port', '0', '--unixsocket', socket, '--save', ''], {
    cwd,
    stdio: 'ignore',
  });
  onTestFinished(() => void redis.kill('SIGKILL'));
  await until('Redis to listen', () => existsSync(socket));
  const blocks = readFileSync(page, 'utf8').match(/(?<=```js\n).*?(?=```)/gs)!;
  writeFileSync(join(cwd, 'recipe.mjs'), blocks.join(''));
  cpSync(join(import.meta.dirname, 'programs/bullmq-move.mjs.txt'), join(cwd, 'move.mjs'));
  const program = new Program('the move', join(cwd, 'move.mjs'), [], '', { cwd });
  onTestFinished(async () => void (await program.end('SIGKILL')));

  expect(await program.ended(), program.log).toBe(0);
  expect(JSON.parse(/^result (.*)/m.exec(program.log)![1]!)).toEqual({
    beforeDue: ['old active', 'quorate waiting sms 1', 'quorate low mail 1'],
    forwarded: ['quorate again sms 1', 'quorate delayed mail 1', 'quorate retried mail 2'],
    back: ['later default 7 4', 'replaced default 0 2', 'urgent sms 0 1'],
    failed: 0,
  });
});
