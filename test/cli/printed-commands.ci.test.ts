/** Runs the sample of `quorate init`, and the commands in the log and the runbook, as they are printed. */
import { readFileSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { type Logger, silentLogger } from '../../src/ports/logger.ts';
import { openStore } from '../../src/store.ts';
import { startServer } from '../etcd/in-process-server.ts';
import { freePort, freePorts } from '../processes/ports.ts';
import { Program } from '../processes/program.ts';
import { patienceMs, until } from '../processes/waiting.ts';
import { Shell } from './shell.ts';

const runbook = readFileSync(new URL('../../docs/runbook.md', import.meta.url), 'utf8');
const printed = Array.from(runbook.matchAll(/^ {4,}(quorate .*)/gm), ([, command]) => command!);
const starts = {
  bucketStatus: 'quorate status --bucket',
  restore: 'quorate restore --bucket',
  serverStatus: 'quorate status --endpoints',
  lock: 'quorate lock',
  remove: 'quorate members remove',
  backup: 'quorate backup --data',
  recover: 'quorate recover',
};
const commands = (start: string) => printed.filter((command) => command.startsWith(start));
const succeeds = { code: 0, text: expect.any(String) };

test('every complete command of the runbook is run below', () => {
  const left = printed.filter((each) => !Object.values(starts).some((one) => each.startsWith(one)));
  expect(left).toEqual([expect.stringMatching(/^quorate serve .*\\$/)]);
});

test("the printed Deployment's pods survive a deploy, and the logged restore command works in one", async () => {
  const shell = new Shell();
  const { text } = await shell.run('quorate init kubernetes --app --bucket s3://my-bucket/shop');
  const sample = /needs these lines:\n((?:#.*\n)+)/.exec(text)![1]!.replace(/^#/gm, '');
  // A pod has a network of its own, but here both listeners stay on loopback. Without automatic
  // recovery, the pods wait for the operator.
  const local = sample
    .replace('listen(env.PORT)', "listen(env.PORT, '127.0.0.1')")
    .replace('advertise:', "listen: '127.0.0.1:0', advertise:")
    .replace("recover: 'auto',", '');
  shell.write('server.mjs', local);
  const env = { STORE_BUCKET: shell.path("the shop's bucket"), STORE_SECRET: 'a secret\n' };
  const start = async () => {
    const PORT = String(await freePort());
    const own = { PORT, POD_IP: '127.0.0.1', NODE_NAME: PORT, STORE_DATA_DIR: shell.path(PORT) };
    const pod = new Program('pod', shell.path('server.mjs'), [], '', { env: { ...env, ...own } });
    onTestFinished(async () => void (await pod.end('SIGKILL')));
    const isReady = () =>
      fetch(`http://127.0.0.1:${PORT}/readyz`).then(
        ({ ok }) => ok,
        () => false,
      );
    return { pod, ready: () => until('a ready pod', isReady) };
  };
  const first = await start();
  await first.ready();
  expect(await first.pod.end('SIGTERM'), first.pod.log).toBe(0);
  const second = await start();
  await second.ready();
  expect(await shell.run(commands(starts.bucketStatus)[0]!, env)).toEqual(succeeds);
  await second.pod.end('SIGKILL');

  const [stopped, waiting] = [await start(), await start()];
  const advice = ({ log }: Program) => /run: (quorate restore (?:[^"\\]|\\.)*)"/.exec(log)?.[1];
  await until('the advice', () => [stopped, waiting].every(({ pod }) => advice(pod)));
  expect(await stopped.pod.end('SIGTERM'), 'a signal inside openStore').toBe(0);
  const [dryRun, confirmed] = commands(starts.restore) as [string, string];
  const logged: string = JSON.parse(`"${advice(waiting.pod)}"`);
  for (const outcome of await Promise.all([logged, dryRun].map((each) => shell.run(each, env))))
    expect(outcome).toEqual({ code: 2, text: expect.stringContaining('Would restore') });
  expect(await shell.run(confirmed, env)).toEqual(succeeds);
  await waiting.ready();

  expect(await shell.run(confirmed, env)).toMatchObject({
    text: expect.stringContaining('is running'),
  });
  expect(await shell.run(`${confirmed} --force`, env)).toEqual(succeeds);
  expect(await waiting.pod.ended(), 'a store that closes by itself').toBe(1);
});

test('the logged bootstrap command starts a cluster that has only DNS', async () => {
  const shell = new Shell();
  let command: string | undefined;
  const warn = (_: unknown, text: string) => {
    command ??= /quorate bootstrap .*/.exec(text)?.[0];
  };
  const logger: Logger = { ...silentLogger, warn, child: () => logger };
  const listen = `127.0.0.1:${await freePort()}`;
  const cluster = { dns: listen, failAfterMs: 200 };
  const own = { dataDir: shell.path('my $data'), secret: 'shared', thread: false };
  const opening = openStore({ ...own, listen, cluster, logger, timeoutMs: patienceMs });
  await until('the advice', () => command !== undefined);
  expect(await shell.run(command!)).toEqual(succeeds);
  await (await opening).close();
});

test("the runbook's commands for fixed members and servers work", async () => {
  const shell = new Shell();
  const server = await startServer();
  onTestFinished(() => server.stop());
  const ports = await freePorts(3);
  const peers = ['a', 'b', 'c'].map((name, at) => ({ name, address: `127.0.0.1:${ports[at]}` }));
  const open = async (name: string) => {
    const own = { name, dataDir: shell.path(name), secret: 'shared', logger: silentLogger };
    const store = await openStore({ ...own, peers, timeoutMs: patienceMs });
    onTestFinished(() => store.close());
    return store;
  };
  const stores = await Promise.all(peers.map(({ name }) => open(name)));
  await stores[0]!.put('key', 'value');
  shell.write('secret', 'shared\n');
  shell.write('report.sh', '#!/bin/sh\ntest -n "$QUORATE_FENCING_TOKEN"\n');
  const run = async (start: string): Promise<void> => {
    const command = commands(start)[0]!
      .replace('http://10.0.0.1:2379', server.endpoint)
      .replace('10.0.0.1:7400', peers[0]!.address)
      .replace('DIRECTORY', 'a');
    expect(await shell.run(command), command).toEqual(succeeds);
  };
  for (const start of [starts.serverStatus, starts.lock, starts.remove]) await run(start);
  await Promise.all(stores.map((store) => store.close()));
  for (const start of [starts.backup, starts.recover]) await run(start);
  expect(await (await open('a')).get('key')).toBe('value');
});
