/**
 * The files that `quorate init` generates start a working cluster, as judged by their own probes.
 */
import { spawn, spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import path, { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { temporaryDirectory } from '../../src/platform/files/temporary-directory.ts';
import { freePorts } from '../processes/ports.ts';
import { until } from '../processes/waiting.ts';

const program = path.resolve(import.meta.dirname, '../../dist/cli/main.js');
const undo: (() => unknown)[] = [];
afterEach(async () => {
  for (const each of undo.splice(0).reverse()) await each();
});

type Environment = Readonly<Record<string, string>>;

/** A service in a compose file. */
interface Service {
  readonly command: readonly string[];
  readonly environment: Environment;
  readonly healthcheck: { readonly test: readonly string[] };
  readonly volumes: readonly string[];
}

function written(...args: string[]): string {
  const { status, stdout, stderr } = spawnSync(process.execPath, [program, 'init', ...args], {
    encoding: 'utf8',
  });
  expect([status, stderr]).toEqual([0, '']);
  return stdout;
}

/** Starts these members locally, replacing only host names and directories. */
async function start(members: readonly Environment[]): Promise<readonly string[]> {
  const directory = await temporaryDirectory();
  undo.push(() => directory.remove());
  const ports = await freePorts(2 * members.length);
  const hostOf = (env: Environment): string => new URL(env.ETCD_ADVERTISE_CLIENT_URLS!).host;
  const peerOf = (env: Environment): string => new URL(env.ETCD_INITIAL_ADVERTISE_PEER_URLS!).host;
  return members.map((env, at) => {
    const [client, peer] = [ports[2 * at], ports[2 * at + 1]];
    const moved = Object.entries(env).map(([name, value]) => {
      let text = value;
      for (const [other, each] of members.entries()) {
        text = text.replaceAll(hostOf(each), `127.0.0.1:${ports[2 * other]}`);
        text = text.replaceAll(peerOf(each), `127.0.0.1:${ports[2 * other + 1]}`);
      }
      text = text.replace('[::]:2379', `127.0.0.1:${client}`);
      text = text.replace('[::]:2380', `127.0.0.1:${peer}`);
      return [name, name === 'ETCD_DATA_DIR' ? join(directory.path, String(at)) : text];
    });
    const child = spawn(process.execPath, [program, 'serve'], {
      env: { PATH: process.env.PATH, ...Object.fromEntries(moved) },
      stdio: 'ignore',
    });
    undo.push(
      () =>
        new Promise((resolve) => {
          child.once('exit', resolve);
          if (!child.kill('SIGKILL')) resolve(undefined);
        }),
    );
    return `http://127.0.0.1:${client}`;
  });
}

async function untilReady(urls: readonly string[], page: string): Promise<void> {
  const isReady = async (url: string): Promise<boolean> =>
    (await fetch(`${url}${page}`).catch(() => undefined))?.ok === true;
  await until('all are ready', async () => (await Promise.all(urls.map(isReady))).every(Boolean));
}

test('`quorate init compose` generates services whose settings start a working cluster', async () => {
  const { services, volumes } = parse(written('compose'), { merge: true });
  expect(Object.keys(services)).toEqual(['quorate-1', 'quorate-2', 'quorate-3']);
  const all = Object.values(services as Readonly<Record<string, Service>>);
  for (const { command, healthcheck, volumes: mounts } of all) {
    expect(command).toEqual(['node', 'node_modules/quorate/dist/cli/main.js', 'serve']);
    expect(healthcheck).toMatchObject({ test: expect.arrayContaining(['CMD', 'node']) });
    expect(Object.keys(volumes)).toContain(mounts[1]!.split(':')[0]);
  }
  const urls = await start(all.map(({ environment }) => environment));
  await untilReady(urls, '/readyz');
  // The health check assumes the container's port, so substitute the local one.
  const [, node, flag, script] = all[0]!.healthcheck.test;
  const asked = script!.replace('http://127.0.0.1:2379', urls[0]!);
  expect(await exitCode(node!, [flag!, asked])).toBe(0);
  expect(await exitCode(node!, [flag!, script!.replace('2379', '9')])).toBe(1);
});

test('`quorate init kubernetes` generates a StatefulSet whose settings start a working cluster', async () => {
  const documents = parseAllDocuments(written('kubernetes', '--name', 'store'));
  const all = documents.map((each) => each.toJS());
  expect(all.map(({ kind }) => kind)).toEqual([
    ...['Service', 'Service', 'PodDisruptionBudget', 'StatefulSet'],
  ]);
  const { replicas, template, serviceName } = all[3].spec;
  expect([replicas, serviceName, all[0].metadata.name]).toEqual([3, 'store', 'store']);
  const [container] = template.spec.containers;
  const members = [0, 1, 2].map((at) => {
    const env: Record<string, string> = { ETCD_NAME: `store-${at}` };
    for (const { name, value = env[name]! } of container.env) {
      env[name] = value.replace('$(ETCD_NAME)', env.ETCD_NAME!);
    }
    return env;
  });
  const urls = await start(members);
  await untilReady(urls, container.readinessProbe.httpGet.path);
  await untilReady(urls, container.livenessProbe.httpGet.path);
  await untilReady(urls, container.startupProbe.httpGet.path);
});

test('`quorate init systemd` generates a unit file that passes `systemd-analyze verify`', async (context) => {
  const directory = await temporaryDirectory();
  undo.push(() => directory.remove());
  const cluster = 'a=http://10.0.0.1:2380,b=http://10.0.0.2:2380';
  const unit = written('systemd', '--name', 'a', '--initial-cluster', cluster);
  expect(unit).toContain(`Environment=ETCD_INITIAL_CLUSTER=${cluster}`);
  expect(unit).toContain('Environment=ETCD_LISTEN_PEER_URLS=http://10.0.0.1:2380');
  const lone = written('systemd');
  const env = [...lone.matchAll(/^Environment=(\w+)=(.*)$/gm)].map(([, name, value]) => [
    name,
    value,
  ]);
  await untilReady(await start([Object.fromEntries(env)]), '/readyz');
  const file = join(directory.path, 'quorate.service');
  writeFileSync(file, unit);
  const verified = spawnSync('systemd-analyze', ['verify', file], { encoding: 'utf8' });
  context.skip(verified.error !== undefined, 'needs systemd-analyze');
  expect([verified.status, verified.stderr]).toEqual([0, '']);
});

test('`quorate init` exits with 2 when its options would not produce a working deployment', () => {
  const run = (...args: string[]) =>
    spawnSync(process.execPath, [program, 'init', ...args], { encoding: 'utf8' }).status;
  expect(run('compose', '--members', '0')).toBe(2);
  expect(run('compose', '--name', 'a b')).toBe(2);
  expect(run('systemd', '--name', 'a', '--initial-cluster', 'b=http://10.0.0.2:2380')).toBe(2);
});

function exitCode(command: string, args: readonly string[]): Promise<number | null> {
  return new Promise((resolve) => spawn(command, args).once('exit', resolve));
}
