/** `quorate serve` under service managers, shells and containers. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { openSync, rmSync } from 'node:fs';
import path, { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { NotifySocket } from '../processes/notify-socket.ts';
import { freePorts } from '../processes/ports.ts';
import { until } from '../processes/waiting.ts';
import { newDirectory } from './etcd-process.ts';
import { QuorateCluster } from './quorate-process.ts';

const program = path.resolve(import.meta.dirname, '../../dist/cli/main.js');
const undo: (() => unknown)[] = [];
afterEach(async () => {
  for (const each of undo.splice(0).reverse()) await each();
});

interface Started {
  readonly child: ChildProcess;
  ask(page: string): Promise<Response | undefined>;
}

/** @param others names of members that never start */
async function start(options: {
  readonly others?: readonly string[];
  readonly stderr?: 'ignore' | number;
  readonly env?: Readonly<Record<string, string>>;
}): Promise<Started> {
  const { others = [], stderr = 'ignore', env = {} } = options;
  const directory = newDirectory();
  const [client, peer, ...away] = await freePorts(2 + others.length);
  const [clientUrl, peerUrl] = [client, peer].map((port) => `http://127.0.0.1:${port}`);
  const cluster = others.map((name, i) => `${name}=http://127.0.0.1:${away[i]}`);
  const flags = {
    '--name': 'a',
    '--data-dir': join(directory, 'a'),
    '--listen-client-urls': clientUrl!,
    '--advertise-client-urls': clientUrl!,
    '--listen-peer-urls': peerUrl!,
    '--initial-advertise-peer-urls': peerUrl!,
    '--initial-cluster': [`a=${peerUrl}`, ...cluster].join(),
    '--wait-cluster-ready-timeout': '100ms',
  };
  const child = spawn(process.execPath, [program, 'serve', ...Object.entries(flags).flat()], {
    env: { PATH: process.env.PATH, ...env },
    stdio: ['ignore', 'ignore', stderr],
  });
  const closed = once(child, 'close');
  undo.push(async () => {
    child.kill('SIGKILL');
    await closed;
    rmSync(directory, { recursive: true, force: true });
  });
  const ask = (page: string): Promise<Response | undefined> =>
    fetch(`${clientUrl}${page}`).catch(() => undefined);
  return { child, ask };
}

test('notifies a Type=notify unit when it is ready and when it stops', async () => {
  const socket = new NotifySocket(`@quorate-test-${process.pid}`);
  undo.push(() => socket.close());
  const { child, ask } = await start({ env: { NOTIFY_SOCKET: socket.name } });
  await until('READY=1', () => socket.told.includes('READY=1'));
  expect((await ask('/version'))?.status).toBe(200);
  child.kill('SIGTERM');
  expect(await once(child, 'exit')).toEqual([0, null]);
  expect(socket.told).toEqual(['READY=1', 'STOPPING=1']);
});

test('a member waiting for its peers reports its health and exits on SIGTERM', async () => {
  const { child, ask } = await start({ others: ['b', 'c'] });
  await until('an answer', async () => (await ask('/health')) !== undefined);
  expect(await (await ask('/health'))?.json()).toEqual({
    health: 'false',
    reason: 'RAFT NO LEADER',
  });
  // Liveness probes use these endpoints, and must not restart this process.
  expect((await ask('/health?serializable=true'))?.status).toBe(200);
  expect((await ask('/livez'))?.status).toBe(200);
  expect((await ask('/readyz'))?.status).toBe(503);
  expect(await (await ask('/metrics'))?.text()).toContain('etcd_server_has_leader 0');
  // The server needs a SIGTERM handler: as PID 1 in a container, it would otherwise ignore it.
  child.kill('SIGTERM');
  expect(await once(child, 'exit')).toEqual([0, null]);
});

test('keeps running when its log is unwritable or its terminal hangs up', async () => {
  const { child, ask } = await start({ stderr: openSync('/dev/full', 'w') });
  await until('it serves', async () => (await ask('/health'))?.status === 200);
  // `nohup` has redirected the streams away from the terminal.
  child.kill('SIGHUP');
  expect((await ask('/health'))?.status).toBe(200);
  expect([child.exitCode, child.signalCode]).toEqual([null, null]);
});

test('after a power loss, the first member to restart serves its local data', async () => {
  const cluster = await QuorateCluster.start(3, ['--wait-cluster-ready-timeout', '1s']);
  undo.push(() => cluster.stop());
  const [first, ...others] = cluster.members;
  const ask = async (what: string, body: unknown) =>
    (
      await fetch(`http://${first!.endpoint}/v3/${what}`, {
        method: 'POST',
        body: JSON.stringify(body),
      })
    ).json();
  await ask('kv/put', { key: 'YQ==', value: 'Yg==' });
  // Write more, because the first put's commit index is persisted only with a later entry.
  for (let i = 0; i < 3; i++) await ask('kv/put', { key: 'Yw==', value: 'ZA==' });
  await Promise.all([first!, ...others].map((member) => member.stop('SIGKILL')));
  await first!.restart();
  const found = await ask('kv/range', { key: 'YQ==', serializable: true });
  expect(found).toMatchObject({ kvs: [{ key: 'YQ==', value: 'Yg==' }] });
});
