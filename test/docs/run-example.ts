/** Runs an example of the manual, and compares its output with its `// =>` comments. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { RuntimeProcesses } from '../package/runtime-processes.ts';
import { v8Flags } from '../processes/v8-flags.ts';
import { until } from '../processes/waiting.ts';
import { asInstance, root, runnable } from './guide-examples.ts';

const finished = 'end of example';
const library = "(await import('quorate'))";
const member = `(await ${library}.openMember({ name: 'a', dataDir: 'a' }))`;

/** Values for the variables that the examples only `declare`. */
const declared: Readonly<Record<string, string>> = {
  store: "await (await import('quorate/store')).openStore({ name: 'a', dataDir: 'a' })",
  member,
};

/**
 * Code that starts the cluster which an example connects to. It is inserted into the example just
 * before the text in its key.
 */
const clusters: Readonly<Record<string, string>> = {
  'const store = connectStore({\n  client': `await (await import('quorate/store')).openStore({
    name: 'a', dataDir: 'a', listen: 'service-a:7400', secret: process.env.STORE_SECRET,
  })`,
  'const store = connectStore({ endpoints': `const etcd = await import('quorate/server');
  await etcd.openServer(await etcd.readServerSettings([
    '--listen-client-urls=http://127.0.0.1:2379',
    '--listen-peer-urls=http://127.0.0.1:2380',
    '--initial-advertise-peer-urls=http://127.0.0.1:2380',
  ]))`,
  'const client = connect(': `await (await ${library}.openMember({
    name: 'a', dataDir: 'a', listen: '127.0.0.1:7001',
  })).group('counters', counters)`,
};

function withFixtures(example: string): string {
  let code = example
    .replace(/^declare const (\w+).*/gm, (_, name) => `const ${name} = ${declared[name]};`)
    .replace(/^declare function (\w+).*/gm, "async function $1() { return 'ok'; }");
  for (const [text, start] of Object.entries(clusters)) code = code.replace(text, `${start};\n$&`);
  return `${code}\nconsole.log('${finished}');`;
}

/** @param firstLine for a service without such comments: what its only replica prints */
export async function runExample(code: string, firstLine?: string): Promise<void> {
  // Inside the checkout, `quorate` resolves to this build.
  mkdirSync(join(root, '.cache'), { recursive: true });
  const folder = mkdtempSync(join(root, '.cache', 'guide-'));
  const { NODE_COMPILE_CACHE } = process.env;
  const env = {
    STORE_SECRET: 'a secret for the examples',
    ...(NODE_COMPILE_CACHE && { NODE_COMPILE_CACHE }),
  };
  const processes = new RuntimeProcesses({ command: process.execPath, args: v8Flags, env }, folder);
  onTestFinished(async () => {
    await processes.close();
    rmSync(folder, { recursive: true, force: true });
  });
  writeFileSync(join(folder, 'example.mjs'), await runnable(withFixtures(code)));

  const expected = firstLine
    ? [firstLine]
    : Array.from(code.matchAll(/\/\/ => (.*)/g), ([, line]) => line!);
  const runsOn = code.includes('while (!signal.aborted)') || code.includes('store.closed.then');
  if (!runsOn && !firstLine) expected.push(finished);
  const names = code.includes('process.env.INSTANCE') && !firstLine ? ['a', 'b', 'c'] : ['a'];
  await Promise.all(
    names.map(async (name) => {
      const { exited, output } = processes.start(...asInstance(name, 'example.mjs'));
      let status: unknown;
      void exited.then(([exitCode]) => {
        status = exitCode;
      });
      const lines = (): string[] => output().split('\n');
      await until(
        'the output',
        () => status !== undefined || lines().includes(expected.at(-1)!),
        240_000,
      );
      expect(lines()).toEqual(expect.arrayContaining(expected));
      expect([undefined, 0]).toContain(status);
    }),
  );
}
