/**
 * Types the commands under "Try it" in each README, in a network namespace where their ports are
 * free. A comment after a command is its output. The tests add the steps that are only described.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { expect, onTestFinished, type TestContext, test } from 'vitest';
import { type Job, Namespace, namespacesMissing } from '../test/processes/namespace.ts';
import { until } from '../test/processes/waiting.ts';

const systems = ['one-value', 'counters', 'kv-rest', 'raft-kv', 'ha-worker'];
const isAssignment = /^\w+=\S+$/;
const isServer = /node dist\/|serf agent/;
const isReady = /serves|service ready|waiting to be added|Join completed/;

/** Returns the commands of each numbered step, starting at index 1. */
function stepsOf(system: string, file = 'README.md'): string[][] {
  const readme = readFileSync(path.join(import.meta.dirname, system, file), 'utf8');
  return readme
    .split(/^## /m)[1]!
    .split(/^\d\. /m)
    .map((step) =>
      [...step.matchAll(/```sh\n(.*?)```/gs)].flatMap(([, block]) =>
        block!.replaceAll('\\\n', '').trim().split(/\n\s*/),
      ),
    );
}

/** A reader of one README, with as many terminals as it needs. */
class Reader {
  readonly servers: Job[] = [];
  readonly steps: string[][];
  readonly namespace: Namespace;
  readonly #folder: string;
  readonly #serverCommands: string[] = [];
  #variables = '';

  private constructor(system: string, namespace: Namespace, folder: string) {
    this.steps = stepsOf(system);
    this.namespace = namespace;
    this.#folder = folder;
  }

  static async open(context: TestContext, system: string): Promise<Reader> {
    const missing = namespacesMissing();
    context.skip(missing !== '', missing);
    const folder = mkdtempSync(path.join(tmpdir(), 'quorate-readme-'));
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
    return new Reader(system, await Namespace.create({ TMPDIR: folder }), folder);
  }

  /** Types a step's commands, and returns the output of those that end. */
  async type(step: number, { startsTogether = false } = {}): Promise<string[]> {
    const outputs: string[] = [];
    for (const line of this.steps[step]!) {
      const [typed, expected] = line.split(/ +# /) as [string, string?];
      const command = this.#variables + typed.replaceAll('/tmp/', `${this.#folder}/`);
      if (isAssignment.test(typed)) this.#variables += `${typed}; `;
      else if (isServer.test(typed)) {
        this.#serverCommands.push(command.replace(/&$/, ''));
        this.servers.push(this.namespace.start(this.#serverCommands.at(-1)!));
        if (!startsTogether) await this.#ready();
      } else outputs.push(await this.run(command, expected));
    }
    await this.#ready();
    return outputs;
  }

  /** A reader types slowly, and repeats a command if the cluster needs a moment. */
  async run(command: string, expected?: string): Promise<string> {
    let output = '';
    await until(`\`${command}\` to print ${expected ?? 'no error'}`, async () => {
      const job = this.namespace.start(command);
      const isFine = (await job.ended) === 0;
      output = job.stdout.trim();
      return isFine && output === (expected ?? output);
    });
    return output;
  }

  async restart(index: number): Promise<void> {
    this.servers[index] = this.namespace.start(this.#serverCommands[index]!);
    await this.#ready();
  }

  async #ready(): Promise<void> {
    for (const server of this.servers) {
      await until('a server', () => isReady.test(server.output) || !server.isRunning);
      expect(server.output).toMatch(isReady);
    }
  }
}

test.each(systems)('the translated README of %s has the same commands', (system) => {
  const commands = (file: string) =>
    stepsOf(system, file).map((lines) => lines.map((line) => line.split(/ +# /)[0]));
  expect(commands('README.zh.md')).toEqual(commands('README.md'));
});

test('one-value', async (context) => {
  const reader = await Reader.open(context, 'one-value');
  await reader.type(1);
  await reader.type(2);
  expect(await reader.servers[0]!.stop('SIGINT')).toBe(0);
  await reader.run('curl http://127.0.0.2:8080/set/6', '6');
  await reader.restart(0);
  await reader.run('curl http://127.0.0.1:8080/get', '6');
  await reader.type(4);
  await reader.run(`${reader.steps[4]!.at(-1)} | uniq | grep -c ''`, '1');
  await reader.type(5);
  await reader.run('serf members | grep -c alive', '5');
});

test('counters', async (context) => {
  const reader = await Reader.open(context, 'counters');
  await reader.type(1, { startsTogether: true });
  await reader.type(2);
  await reader.type(3);
  // The commands go to the second and third member, so the first is the one that may be killed.
  await reader.servers[0]!.stop();
  expect(await reader.type(4)).toEqual(['{"value":1}', '{"value":1}']);
}, 180_000);

test('kv-rest', async (context) => {
  const reader = await Reader.open(context, 'kv-rest');
  await reader.type(1);
  expect((await reader.type(2)).at(-1)).toBe('foo\nfoo\nfoo');
  await reader.servers[2]!.stop('SIGINT');
  await reader.type(3);
  const [nodes] = await reader.type(4);
  expect(JSON.parse(nodes!)).toHaveLength(3);
  expect(await reader.servers[3]!.ended).toBe(0);
  await reader.type(5);
});

test('raft-kv', async (context) => {
  const reader = await Reader.open(context, 'raft-kv');
  await reader.type(1, { startsTogether: true });
  expect(await reader.type(2)).toEqual([
    '{"id":1,"result":null}',
    '{"id":2,"result":"b"}',
    '{"id":3,"result":true}',
  ]);

  const status = await reader.run(`printf '{"method":"Raft.Status"}' | nc -N localhost 3331`);
  const leader = Number(JSON.parse(status).result.Leader.at(-1));
  const subscribe = reader.steps[3]![0]!;
  const others = [1, 2, 3].filter((number) => number !== leader);
  const streams = [
    reader.namespace.start(subscribe.replace('3332', `333${others[0]}`)),
    reader.namespace.start(`echo '{"method":"Raft.Events"}' | nc -N localhost 333${others[1]}`),
  ];
  await until('the subscriptions', () => streams.every(({ stdout }) => stdout !== ''));
  await reader.servers[leader - 1]!.stop();
  await until('the election', () => streams.every(({ stdout }) => stdout.includes('"vote"')));
  await reader.restart(leader - 1);

  expect(await reader.type(5)).toEqual([
    '{"id":1,"result":{"ID":"node4","Endpoint":"localhost:3334"}}',
    '{"id":1,"result":{"ID":"node2"}}',
  ]);
  expect(await reader.servers[1]!.ended).toBe(0);
  await until('the fourth member', () => reader.servers[3]!.output.includes('service ready'));
}, 180_000);

test('ha-worker', async (context) => {
  const reader = await Reader.open(context, 'ha-worker');
  await reader.type(1, { startsTogether: true });
  const [statuses] = await reader.type(2);
  expect(statuses!.match(/"works":true/g)).toHaveLength(1);
  const leader = statuses!.split('}').findIndex((each) => each.includes('true'));
  const others = reader.servers.filter((_, index) => index !== leader);
  const stepsDone = () => others.flatMap(({ output }) => output.match(/\d done/g) ?? []).length;
  const before = stepsDone();
  await reader.servers[leader]!.stop();
  await until('the next step', () => stepsDone() > before);
  await reader.restart(leader);
  await reader.type(4);
  await reader.servers[0]!.ended;
  await reader.run('curl -s http://127.0.0.1:8084/status | grep -o works.:true', 'works":true');
}, 180_000);
