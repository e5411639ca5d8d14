/**
 * The files that `quorate init` generates start a working cluster, as judged by their own probes.
 */
import { execSync, spawn, spawnSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import path, { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { temporaryDirectory } from '../../src/platform/files/temporary-directory.ts';
import { silentLogger } from '../../src/ports/logger.ts';
import { connectStore } from '../../src/store.ts';
import { freePorts } from '../processes/ports.ts';
import { patienceMs, until } from '../processes/waiting.ts';

const program = path.resolve(import.meta.dirname, '../../dist/cli/main.js');
const lacksOpenssl = spawnSync('openssl', ['version']).status !== 0;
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

/**
 * Creates the certificates as the file's header says, and starts these members locally. Only addresses
 * and directories are replaced.
 */
async function start(file: string, members: readonly Environment[]) {
  const directory = await temporaryDirectory();
  undo.push(() => directory.remove());
  for (const [, command] of file.matchAll(/^# +((?:mkdir|openssl) .*)$/gm))
    execSync(command!, { cwd: directory.path, stdio: 'pipe' });
  const ports = await freePorts(3 * members.length);
  const hostOf = (env: Environment): string => new URL(env.ETCD_ADVERTISE_CLIENT_URLS!).host;
  const peerOf = (env: Environment): string => new URL(env.ETCD_INITIAL_ADVERTISE_PEER_URLS!).host;
  const started = members.map((env, at) => {
    const [client, peer, probe] = ports.slice(3 * at);
    const moved = Object.entries(env).map(([name, value]) => {
      let text = value;
      for (const [other, each] of members.entries()) {
        text = text.replaceAll(hostOf(each), `127.0.0.1:${ports[3 * other]}`);
        text = text.replaceAll(peerOf(each), `127.0.0.1:${ports[3 * other + 1]}`);
      }
      text = text.replace('[::]:2379', `127.0.0.1:${client}`);
      text = text.replace('[::]:2380', `127.0.0.1:${peer}`);
      text = text.replace(/:2381$/, `:${probe}`);
      if (name.endsWith('_FILE')) text = join(directory.path, 'tls', path.basename(text));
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
    return { client: `127.0.0.1:${client}`, probe: `${probe}`, advertised: hostOf(env) };
  });
  const read = (name: string): string => readFileSync(join(directory.path, name), 'utf8');
  return { started, read };
}

async function untilReady(urls: readonly string[]): Promise<void> {
  const isReady = async (url: string): Promise<boolean> =>
    (await fetch(`${url}/readyz`).catch(() => undefined))?.ok === true;
  await until('all are ready', async () => (await Promise.all(urls.map(isReady))).every(Boolean));
}

/** The probes pass, and the printed call connects, but not without its certificate. */
async function expectWorking(
  file: string,
  members: readonly Environment[],
  probes: readonly (readonly string[])[],
): Promise<void> {
  const { started, read } = await start(file, members);
  await untilReady(started.map(({ probe }) => `http://127.0.0.1:${probe}`));
  const { client, probe } = started[0]!;
  for (const [node, flag, script] of probes)
    expect(await exitCode(node!, [flag!, script!.replace('2381', probe)])).toBe(0);
  const [node, flag, script] = probes[0]!;
  expect(await exitCode(node!, [flag!, script!.replace('2381', client.split(':')[1]!)])).toBe(1);

  const { endpoints, tls } = new Function('read', `return ${/connectStore(.*)/.exec(file)![1]}`)(
    read,
  );
  const certificate = new X509Certificate(read('tls/member.crt'));
  for (const url of [endpoints, ...started.map(({ advertised }) => `https://${advertised}`)])
    expect(certificate.checkHost(new URL(url).hostname)).toBeDefined();
  const options = { endpoints: `https://${client}`, logger: silentLogger };
  await using store = connectStore({ ...options, tls, timeoutMs: patienceMs });
  await store.put('key', 'value');
  await using stranger = connectStore({ ...options, tls: { authorities: tls.authorities } });
  await expect(stranger.get('key', { timeoutMs: 1_000 })).rejects.toThrow();
}

test('`quorate init compose` generates services whose settings start a working cluster', async (context) => {
  context.skip(lacksOpenssl, 'needs openssl');
  const file = written('compose');
  const { services, volumes } = parse(file, { merge: true });
  expect(Object.keys(services)).toEqual(['quorate-1', 'quorate-2', 'quorate-3']);
  const all = Object.values(services as Readonly<Record<string, Service>>);
  for (const { command, healthcheck, volumes: mounts } of all) {
    expect(command).toEqual(['node', 'node_modules/quorate/dist/cli/main.js', 'serve']);
    expect(healthcheck).toMatchObject({ test: expect.arrayContaining(['CMD', 'node']) });
    expect(Object.keys(volumes)).toContain(mounts[1]!.split(':')[0]);
  }
  const members = all.map(({ environment }) => environment);
  await expectWorking(file, members, [all[0]!.healthcheck.test.slice(1)]);
});

test('`quorate init kubernetes` generates a StatefulSet whose settings start a working cluster', async (context) => {
  context.skip(lacksOpenssl, 'needs openssl');
  const file = written('kubernetes', '--name', 'store');
  const documents = parseAllDocuments(file);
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
  expect(file).toContain(`create secret generic ${template.spec.volumes[0].secret.secretName} `);
  const probes = [container.readinessProbe, container.livenessProbe, container.startupProbe];
  await expectWorking(
    file,
    members,
    probes.map(({ exec }) => exec.command),
  );
});

test('`quorate init systemd` generates a unit file that passes `systemd-analyze verify`', async (context) => {
  context.skip(lacksOpenssl, 'needs openssl');
  const directory = await temporaryDirectory();
  undo.push(() => directory.remove());
  const cluster = 'a=http://10.0.0.1:2380,b=http://10.0.0.2:2380';
  const unit = written('systemd', '--name', 'a', '--initial-cluster', cluster);
  const secure = cluster.replaceAll('http:', 'https:');
  expect(unit).toContain(`Environment=ETCD_INITIAL_CLUSTER=${secure}`);
  expect(unit).toContain('Environment=ETCD_LISTEN_PEER_URLS=https://10.0.0.1:2380');
  expect(unit).toContain('subjectAltName=IP:10.0.0.1,IP:10.0.0.2');
  const settingsIn = (text: string): Environment =>
    Object.fromEntries(
      [...text.matchAll(/^Environment=(\w+)=(.*)$/gm)].map(([, name, value]) => [name, value]),
    );
  const other = written('systemd', '--name', 'b', '--initial-cluster', cluster);
  const probed = { ETCD_LISTEN_METRICS_URLS: 'http://127.0.0.1:2381' };
  const pair = await start(
    unit,
    [unit, other].map((each) => ({ ...settingsIn(each), ...probed })),
  );
  const lone = await start('', [settingsIn(written('systemd'))]);
  await untilReady([
    ...pair.started.map(({ probe }) => `http://127.0.0.1:${probe}`),
    `http://${lone.started[0]!.client}`,
  ]);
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
