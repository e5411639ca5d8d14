/** Follows the README's first screen: its program, unchanged, as several replicas. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { runOnBucket, untilFaultTolerant } from '../package/fault-tolerance.ts';
import { RuntimeProcesses } from '../package/runtime-processes.ts';
import { v8Flags } from '../processes/v8-flags.ts';
import { until } from '../processes/waiting.ts';
import { asInstance, readmeExample, root } from './guide-examples.ts';

const line = 'a sent a mail to ada';

it("the README's job runs once, and its result outlives the replica that ran it", async () => {
  expect(readFileSync(join(root, 'README.md'), 'utf8')).toContain(`print \`${line}\``);
  // Inside the checkout, `quorate` resolves to this build.
  mkdirSync(join(root, '.cache'), { recursive: true });
  const folder = mkdtempSync(join(root, '.cache', 'readme-'));
  const processes = new RuntimeProcesses({ command: process.execPath, args: v8Flags }, folder);
  onTestFinished(async () => {
    await processes.close();
    rmSync(folder, { recursive: true, force: true });
  });
  writeFileSync(join(folder, 'app.mjs'), readmeExample.code);

  async function start(name: string) {
    const replica = processes.start(...asInstance(name, 'app.mjs'));
    const result = () => /^.* sent a mail .*$/m.exec(replica.output())?.[0];
    await until(`the result on ${name}`, () => result() !== undefined, 120_000);
    expect(result()).toBe(line);
    return replica;
  }

  const first = await start('a');
  await Promise.all([start('b'), start('c')]);
  await untilFaultTolerant(join(folder, 'bucket'));
  const { stdout } = await runOnBucket(join(folder, 'bucket'), 'status');
  const rowOfA = stdout.split('\n').find((row) => row.endsWith(join(folder, 'data-a')));
  expect(rowOfA?.split(/ +/).slice(-3, -1)).toEqual([hostname(), String(first.pid)]);
  await first.kill();
  await start('d');
});
