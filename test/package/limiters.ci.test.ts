/** The rate-limit and session adapters, type-checked against their frameworks and run on three instances. */
import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { freePorts } from '../processes/ports.ts';
import { Program } from '../processes/program.ts';
import { until } from '../processes/waiting.ts';
import { Visitor } from '../store/support/session-rig.ts';
import { NewProject } from './new-project.ts';
import { orNewest } from './versions.ts';

const packages = [
  ...['common', 'core', 'platform-express'].map((name) => `@nestjs/${name}@12.9.0`),
  ...['@nestjs/throttler@6.8.0', 'reflect-metadata@0.2.2', 'rxjs@7.8.2', 'fastify@5.12.10'],
  ...['@fastify/cookie@11.1.6', '@fastify/rate-limit@11.3.1', '@fastify/session@11.1.3'],
  ...['rate-limiter-flexible@11.10.0', 'newer-session@npm:@fastify/session@11.2.2'],
].map((spec) => (spec.startsWith('@fastify/session') ? spec : orNewest(spec)));
const tools = ['typescript@5.9.3', '@types/node@20.19.43'];
const compilerFlags =
  '--strict --skipLibCheck --experimentalDecorators --module nodenext --target es2022';

const project = new NewProject();
const programs: Program[] = [];
const nest: string[] = [];
const newer: string[] = [];
const local: string[] = [];
const fastify: string[] = [];

beforeAll(async () => {
  project.installPackage(...packages, ...tools);
  const source = join(project.folder, 'instance.mts');
  copyFileSync(new URL('limiters/instance.mts.txt', import.meta.url), source);
  const compiler = project.tool('typescript', 'bin', 'tsc');
  project.run(process.execPath, [compiler, ...compilerFlags.split(' '), source]);
  const ports = await freePorts(3);
  const peers = ports.map((port, at) => ({ name: `i${at}`, address: `127.0.0.1:${port}` }));
  for (const { name } of peers) {
    const options = { name, peers, dataDir: join(project.folder, name), timeoutMs: 60_000 };
    const script = join(project.folder, 'instance.mjs');
    programs.push(new Program(name, script, [JSON.stringify(options)]));
  }
  const listening = /listening (http\S+) (http\S+) (http\S+) (http\S+)\n/;
  for (const program of programs) {
    await until('an instance to listen', () => {
      if (!program.running) throw new Error(`it has ended:\n${program.log}`);
      return listening.test(program.log);
    });
    const [, nestUrl, fastifyUrl, localUrl, newerUrl] = listening.exec(program.log)!;
    newer.push(newerUrl!);
    local.push(localUrl!);
    nest.push(nestUrl!);
    fastify.push(fastifyUrl!);
  }
});

afterAll(async () => {
  await Promise.all(programs.map((program) => program.end('SIGKILL')));
  project.remove();
});

test.each([
  ['@nestjs/throttler', nest, '/'],
  ['@fastify/rate-limit', fastify, '/fastify'],
  ['rate-limiter-flexible', fastify, '/flexible'],
])(
  'the rate limiter for %s allows exactly ten requests in total across three instances',
  async (_, urls, path) => {
    const sent = Array.from({ length: 30 }, (_, at) => fetch(urls[at % 3] + path));
    const statuses = (await Promise.all(sent)).map(({ status }) => status).sort();
    expect(statuses).toEqual([...Array(10).fill(200), ...Array(20).fill(429)]);
    const { headers } = await fetch(urls[0] + path);
    expect(Number(headers.get('retry-after')) / 3_600).toBeCloseTo(5, 0);
  },
);

test("the rate-limiter-flexible adapter gives the same results as that library's own limiter", async () => {
  const [ours, theirs] = (await (await fetch(`${fastify[0]}/methods`)).json()) as unknown[][];
  expect(ours).toHaveLength(10);
  expect(ours).toEqual(theirs);
});

test('a Fastify session continues on the other instances', async () => {
  const first = await fetch(`${fastify[0]}/visits`);
  const headers = { cookie: first.headers.get('set-cookie')!.split(';')[0]! };
  for (const at of [1, 2])
    expect(await (await fetch(`${fastify[at]}/visits`, { headers })).json()).toBe(at + 1);
});

test.each(['/fastify', '/flexible'])(
  'the local limiter of %s admits ten requests',
  async (path) => {
    const statuses: number[] = [];
    while (statuses.length < 12) statuses.push((await fetch(local[0] + path)).status);
    expect(statuses).toEqual([...Array(10).fill(200), 429, 429]);
  },
);

test('rate-limiter-flexible rejects what a local limiter cannot do', async () => {
  expect(await new Visitor().get(local[0]!, 'unsupported')).toEqual(
    Array(4).fill('invalid-config'),
  );
});

test("Fastify's local sessions show a browser its changes, and reading writes nothing", async () => {
  const [a, b, c] = local as [string, string, string];
  const ada = new Visitor();
  await ada.get(fastify[0]!, 'visits');
  for (let count = 2; count <= 20; count++)
    expect(await ada.get(local[count % 3]!, 'add')).toBe(count);
  await ada.get(a, 'regenerate');
  expect(ada.received.map((line) => line.split('=')[0])).toEqual(['sessionId', 'sessionId.stamp']);
  const revision = await ada.get(c, 'revision');
  const hits = () => new Visitor().get(b, 'hits');
  const before = await hits();
  await until('a local read', async () => {
    expect(await ada.get(b)).toBe(20);
    return (await hits()) !== before;
  });
  expect(await ada.get(c, 'revision')).toBe(revision);
  await ada.get(c, 'destroy');
  expect([ada.jar.has('sessionId.stamp'), await ada.get(b)]).toEqual([false, 0]);
});

test.each(['reload', 'decrypt'])(
  'a session revoked after its %s in Fastify stays revoked',
  async (action) => {
    const ada = new Visitor();
    const counts: unknown[] = [];
    for (const step of ['add', action, 'read']) counts.push(await ada.get(local[0]!, step));
    expect(counts).toEqual([1, 2, 0]);
  },
);

test.each(['exact', 'local'])(
  '%s sessions work with the conditional saves of @fastify/session 11.2',
  async (kind) => {
    const ada = new Visitor();
    const counts: unknown[] = [];
    for (const step of ['add', 'add', 'read', 'regenerate', 'add', 'revoked', 'read'])
      counts.push(await ada.get(newer[counts.length % 3]!, `${kind}/${step}`));
    expect(counts).toEqual([1, 2, 2, 2, 3, 4, 0]);
  },
);
