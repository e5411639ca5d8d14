/** Only the machine that wrote a log may replay it. Entries are never skipped. */

import { afterEach, describe, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../src/client.ts';
import {
  type CommandContext,
  machine,
  map,
  type StandardSchema,
  type StateMap,
  type TestCluster,
  testCluster,
} from '../../src/index.ts';
import { encodeEntry } from '../../src/machine/command-wire.ts';
import { silentLogger } from '../../src/ports/logger.ts';
import { featuresBefore } from '../compat/features.ts';
import { until } from '../processes/waiting.ts';
import { Driven } from './manual-driver.ts';

const state = { seats: map<string, number>() };
type Seats = { readonly seats: StateMap<string, number> };

function take({ seats }: Seats, name: string): number {
  seats.set(name, 1);
  return seats.size;
}

const size = ({ seats }: Seats): number => seats.size;

const taking = machine({ state, commands: { take }, queries: { size } });
const reserving = machine({ state, commands: { reserve: take }, queries: { size } });
const withBoth = machine({ state, commands: { take, reserve: take }, queries: { size } });
const renamedInTwo = machine({
  version: 2,
  from: taking,
  state,
  commands: { reserve: take },
  queries: { size },
});

const foreign = expect.objectContaining({
  code: 'wrong-machine',
  message: expect.stringContaining('the command take'),
});

describe('applying a log entry whose command the state machine does not define', () => {
  const entry = new Driven(taking).machine.encode('take', 'a') as Uint8Array;

  /** Applies the entry inside a session. */
  function inSession(features?: CommandContext['features']) {
    const { machine: typed } = new Driven(reserving);
    const context = { index: 1, term: 1, timeMs: 0, hasSession: true };
    return () => typed.apply(entry, features === undefined ? context : { ...context, features });
  }

  test('throws wrong-machine', () => {
    expect(() => new Driven(reserving).apply(entry)).toThrow(foreign);
    expect(inSession(featuresBefore('release-0.3'))).toThrow(foreign);
  });

  test('returns unknown-command instead of throwing when the entry is from a release that let clients log unknown commands', () => {
    expect(inSession()()).toMatchObject({ ok: false, error: { code: 'unknown-command' } });
  });

  test('returns unknown-command instead of throwing when the command existed in the previous machine version, and the active version removed it', () => {
    const driven = new Driven(renamedInTwo);
    expect(driven.apply(entry)).toEqual({ ok: true, value: 1 });
    driven.apply(encodeEntry({ type: 'activate', version: 2 }));
    expect(driven.apply(entry)).toMatchObject({ error: { code: 'unknown-command' } });
    expect(driven.run('reserve', 'b')).toBe(2);
  });

  test('throws wrong-machine when the previous machine version does not define the command either', () => {
    const two = machine({ version: 2, from: reserving, state, commands: { reserve: take } });
    expect(() => new Driven(two).apply(entry)).toThrow(foreign);
  });
});

test('a machine replays a log entry to the same state when its input schema has become stricter and its queries have changed', () => {
  const atMost = (length: number): StandardSchema<string, string> => ({
    '~standard': {
      version: 1,
      vendor: 'test',
      validate: (value) =>
        (value as string).length <= length
          ? { value: value as string }
          : { issues: [{ message: 'too long' }] },
    },
  });
  const lax = machine({
    state,
    inputs: { take: atMost(9) },
    commands: { take },
    queries: { size },
  });
  const strict = machine({
    state,
    inputs: { take: atMost(1) },
    commands: { take },
    queries: { count: size },
  });
  const [before, after] = [new Driven(lax), new Driven(strict)];
  const long = before.machine.encode('take', 'too long') as Uint8Array;
  expect(after.apply(long)).toEqual(before.apply(long));
  expect(after.machine.hash()).toBe(before.machine.hash());
  expect(after.ask('count')).toBe(1);
  expect(() => after.machine.encode('take', 'too long')).toThrow('too long');
});

describe('members', () => {
  let cluster: TestCluster | undefined;
  afterEach(() => cluster?.close());

  test('stop with wrong-machine, and keep their data, when a logged command was renamed without a new machine version', async () => {
    const settings = { snapshotAfterBytes: 20_000 };
    cluster = await testCluster({ members: 1, options: { logger: silentLogger, settings } });
    const [group] = await cluster.group('seats', taking);
    for (let n = 0; n < 20; n++) await group!.commands.take(`${n}`);
    const other = await cluster.restart(0);
    const opened = other.group('seats', reserving);
    await expect(opened.then(({ queries }) => queries.size())).rejects.toEqual(foreign);
    expect(await other.closed).toEqual(foreign);
    const again = await (await cluster.restart(0)).group('seats', taking);
    expect(await again.queries.size()).toBe(20);
  });

  test("reject a client's command with unknown-command when their own machine does not define it", async () => {
    cluster = await testCluster({ members: 1, options: { logger: silentLogger } });
    const [group] = await cluster.group('seats', taking);
    const { host, port } = cluster.members[0]!.address;
    const client = connect({
      endpoints: [`${host}:${port}`],
      machines: { seats: withBoth },
      logger: silentLogger,
    });
    try {
      expect(await client.seats.commands.take('a')).toBe(1);
      const unknown = expect.objectContaining({ code: 'unknown-command' });
      await expect(client.seats.commands.reserve('b')).rejects.toEqual(unknown);
      const bytes = new Driven(reserving).machine.encode('reserve', 'b') as Uint8Array;
      await expect(group!.propose(bytes)).rejects.toEqual(unknown);
      expect(await client.seats.commands.take('c')).toBe(2);
    } finally {
      await client.close();
    }
  });

  test("accept a client's command after a deploy, although they rejected its first one", async () => {
    cluster = await testCluster({ members: 1, options: { logger: silentLogger } });
    await cluster.group('seats', taking);
    const { host, port } = cluster.members[0]!.address;
    const endpoints = [`${host}:${port}`];
    const client = connect({ endpoints, machines: { seats: withBoth }, logger: silentLogger });
    onTestFinished(() => client.close());
    const { reserve } = client.seats.commands;
    await expect(reserve('a')).rejects.toMatchObject({ code: 'unknown-command' });
    await cluster.members[0]!.close();
    const reserved = reserve('a', { timeoutMs: 30_000 });
    await (await cluster.restart(0)).group('seats', withBoth);
    expect(await reserved).toBe(1);
  });

  test('keep their data and accept the new name when a new machine version renames a command', async () => {
    cluster = await testCluster({ members: 1, options: { logger: silentLogger } });
    const [group] = await cluster.group('seats', taking);
    await group!.commands.take('a');
    const renamed = await (await cluster.restart(0)).group('seats', renamedInTwo);
    await until('version 2', () => renamed.machine.activeVersion === 2);
    expect(await renamed.commands.reserve('b')).toBe(2);
    const again = await (await cluster.restart(0)).group('seats', renamedInTwo);
    expect(await again.queries.size()).toBe(2);
  });
});
