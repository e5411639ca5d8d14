/**
 * The smoke test of the installed package on one runtime: the first examples, gossip, and three servers
 * through the gateway, gRPC, a killed leader, defragmentation, backup and restore.
 */
import { once } from 'node:events';
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { transformWithOxc } from 'vite';
import { expect } from 'vitest';
import { WebSocket } from 'ws';
import { firstExamples } from '../docs/guide-examples.ts';
import { freePorts } from '../processes/ports.ts';
import { patienceMs, until } from '../processes/waiting.ts';
import type { NewProject } from './new-project.ts';
import { RuntimeProcesses, type Started } from './runtime-processes.ts';
import type { Runtime } from './runtimes.ts';

const cli = '../node_modules/quorate/dist/cli/main.js';
const record = { key: btoa('hello'), value: btoa('world') };
/** A stalled process must not cause an election, which would fail the calls in flight. */
const patientElections = '--election-timeout=5000';

type Server = Started & { readonly url: string };

export async function smoke(
  project: NewProject,
  runtime: Runtime,
  { servers = true } = {},
): Promise<void> {
  const folder = mkdtempSync(join(project.folder, 'smoke '));
  const processes = new RuntimeProcesses(runtime, folder);
  copyFileSync(new URL('./programs/library.mjs', import.meta.url), join(folder, 'library.mjs'));
  try {
    await runExamples(processes);
    await processes.run('library.mjs', 'gossip');
    await processes.run('library.mjs', 'write', 'embedded');
    await processes.run(cli, 'backup', '--data', 'embedded', '--out', 'a.backup');
    await processes.run(cli, 'restore', 'a.backup', '--data', 'restored', '--name', 'a');
    await processes.run('library.mjs', 'read', 'restored');
    if (servers) await runCluster(processes);
  } finally {
    await processes.close();
    rmSync(folder, { recursive: true, force: true });
  }
}

async function runExamples(processes: RuntimeProcesses): Promise<void> {
  for (const example of firstExamples) {
    const { code } = await transformWithOxc(example.code, 'example.ts');
    writeFileSync(join(processes.folder, 'example.mjs'), code);
    await processes.run('example.mjs');
  }
}

async function runCluster(processes: RuntimeProcesses): Promise<void> {
  const servers = await serve(processes, await plan(['m1', 'm2', 'm3']));
  await call(servers[0]!, 'kv/put', record);
  const statuses = await Promise.all(servers.map((each) => call(each, 'maintenance/status')));
  const leader = statuses.findIndex(({ header }) => header.member_id === statuses[0].leader);
  await servers.splice(leader, 1)[0]!.kill();
  await healthy(servers);
  const survivor = servers[0]!;
  await processes.run('library.mjs', 'connect', survivor.url);
  await call(survivor, 'maintenance/defragment');
  await expectRecord(survivor);
  await processes.run(cli, 'snapshot', 'save', 'saved.db', '--endpoints', survivor.url);
  await Promise.all(servers.map(({ kill }) => kill()));

  const single = await plan(['single']);
  await processes.run(cli, 'snapshot', 'restore', 'saved.db', ...single[0]!.identity);
  await expectRecord((await serve(processes, single))[0]!);
}

/** The addresses of each member, and the flags that `serve` and `snapshot restore` share. */
async function plan(names: readonly string[]) {
  const urls = (await freePorts(2 * names.length)).map((port) => `http://127.0.0.1:${port}`);
  const cluster = names.map((name, at) => `${name}=${urls[at]}`).join();
  return names.map((name, at) => ({
    peer: urls[at]!,
    url: urls[names.length + at]!,
    identity: [
      `--name=${name}`,
      `--data-dir=${name}`,
      `--initial-cluster=${cluster}`,
      `--initial-advertise-peer-urls=${urls[at]}`,
    ],
  }));
}

async function serve(
  processes: RuntimeProcesses,
  members: Awaited<ReturnType<typeof plan>>,
): Promise<Server[]> {
  const servers = members.map(({ peer, url, identity }) => {
    const listen = [
      `--listen-peer-urls=${peer}`,
      `--listen-client-urls=${url}`,
      `--advertise-client-urls=${url}`,
    ];
    return { url, ...processes.start(cli, 'serve', ...identity, ...listen, patientElections) };
  });
  await healthy(servers);
  return servers;
}

async function healthy(servers: readonly Server[]): Promise<void> {
  for (const server of servers) {
    const reads = () =>
      call(server, 'kv/range', { key: record.key }).then(
        () => true,
        () => false,
      );
    await until(`${server.url} to serve reads`, reads, 3 * patienceMs);
  }
}

async function call({ url }: Server, method: string, request: object = {}) {
  const response = await fetch(`${url}/v3/${method}`, {
    method: 'POST',
    body: JSON.stringify(request),
    signal: AbortSignal.timeout(patienceMs),
  });
  const text = await response.text();
  expect(response.status, text).toBe(200);
  return JSON.parse(text);
}

/** Reads over HTTP and over a WebSocket. */
async function expectRecord(server: Server): Promise<void> {
  const request = { key: record.key };
  expect(await call(server, 'kv/range', request)).toMatchObject({ kvs: [record] });
  const signal = AbortSignal.timeout(patienceMs);
  const socket = new WebSocket(`${server.url}/v3/kv/range`);
  await once(socket, 'open', { signal });
  socket.send(JSON.stringify(request));
  const [message] = await once(socket, 'message', { signal });
  socket.terminate();
  expect(JSON.parse(String(message))).toMatchObject({ kvs: [record] });
}
