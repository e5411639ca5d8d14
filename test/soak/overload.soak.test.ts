/** Three replicas get three times the load that they can take, for three times the default timeout. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { patienceMs } from '../processes/waiting.ts';

const timeoutSeconds = 10;
/** A call with its value, as `pendingBytesMax` counts it. */
const callBytes = 3_400;

interface Report {
  /** Successes per second, in each third of the overload. */
  readonly rates: number[];
  readonly heapBytes: number;
  readonly unsure: number;
  readonly calls: number;
  readonly codes: string[];
}

function startReplica(directory: string, name: string) {
  const script = new URL('./overload-replica.mjs', import.meta.url);
  const bucket = join(directory, 'bucket');
  const child = fork(script, [join(directory, name), bucket, name], {
    execArgv: ['--expose-gc'],
    silent: true,
  });
  let output = '';
  for (const stream of [child.stdout!, child.stderr!])
    stream.on('data', (text) => {
      output += text;
    });
  const exit = once(child, 'exit');
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await exit;
  });
  const reply = <Reply>(): Promise<Reply> =>
    Promise.race([
      once(child, 'message').then(([message]) => message),
      exit.then(() => Promise.reject(new Error(`${name} has ended: ${output}`))),
    ]);
  return {
    ready: reply(),
    output: () => output,
    ask<Reply>(order: object): Promise<Reply> {
      child.send(order);
      return reply();
    },
  };
}

test('under overload, every replica keeps 70% of its capacity, its session and its lock', {
  timeout: 60_000 + 4 * patienceMs,
}, async () => {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-overload-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const replicas = ['a', 'b', 'c'].map((name) => startReplica(directory, name));
  await Promise.all(replicas.map(({ ready }) => ready));
  const measure = (durationMs: number) =>
    Promise.all(replicas.map((each) => each.ask<number>({ durationMs })));
  // Warms up, while the standbys become voters.
  await measure(10_000);
  const capacities = await measure(10_000);
  const reports = await Promise.all(
    replicas.map((each, at) =>
      each.ask<Report>({ perSecond: 3 * capacities[at]!, durationMs: 30_000 }),
    ),
  );
  process.stderr.write(`${JSON.stringify({ capacities, reports })}\n`);
  for (const [at, { rates, heapBytes, unsure, calls, codes }] of reports.entries()) {
    const capacity = capacities[at]!;
    expect(Math.min(...rates)).toBeGreaterThan(0.7 * capacity);
    expect(unsure).toBeLessThan(0.02 * calls);
    expect(codes).toContain('timeout');
    expect(heapBytes).toBeLessThan(3 * capacity * timeoutSeconds * callBytes + 64 * 2 ** 20);
    expect(replicas[at]!.output()).not.toContain('session lost');
  }
});
