/** A group's commands get the rules of a store's machines from an entry of its log on. */

import { describe, expect, onTestFinished, test } from 'vitest';
import { allFeatures, type Features } from '../../src/base/features.ts';
import { joinBytes } from '../../src/base/join-bytes.ts';
import { GroupState } from '../../src/engine/group/state.ts';
import {
  type AnyDefinition,
  cell,
  machine,
  orderedMap,
  Refusal,
  testCluster,
} from '../../src/index.ts';
import { encodeEntry, withRetryFacts } from '../../src/machine/command-wire.ts';
import { silentLogger } from '../../src/ports/logger.ts';
import { featuresBefore } from '../compat/features.ts';
import { captureWarnings } from '../member/warnings.ts';
import { chunksOf } from './manual-driver.ts';

const evaluate = (state: unknown, code: unknown) => new Function('state', String(code))(state);
const shop = machine({
  state: { rows: orderedMap(), top: cell({ n: 0 }), names: ['ada'], count: 0 },
  commands: {
    evaluate,
    echo: (state, input: unknown) => [++state.count, input],
    other: (state) => ++state.count,
  },
  queries: { evaluate },
});
const before = featuresBefore('release-0.9');

function replica(features: Features, definition: AnyDefinition = shop) {
  const [state, typed] = [new GroupState(), definition.create()];
  state.features = features;
  let index = 0;
  const apply = (body: Uint8Array, client?: string, sequence = 1) => {
    const guards = { requiredTerm: 0, session: client ? { client, sequence } : undefined };
    const envelope = { kind: 'command', origin: 1, sequence: 0, timeMs: 0, guards, body } as const;
    const outcome = state.apply(typed, envelope, ++index, 1);
    return outcome.ok ? outcome.value : Object(outcome.error).code;
  };
  const call = (name: string, input?: unknown, client?: string, sequence?: number) => {
    const body = typed.encode(name, input) as Uint8Array;
    const isKey = client !== undefined && sequence === undefined;
    return apply(isKey ? withRetryFacts(body, { isKey, givenDigest: 0 }) : body, client, sequence);
  };
  call('evaluate', 'state.rows.set("a", { n: 1 }).set("b", { n: 2 })');
  return { state, apply, call, ask: (code: string) => typed.ask('evaluate', code) };
}

test.each([
  ['state.rows.get("a").n++', undefined, 'read-only'],
  ['state.top.value.n++', undefined, 'read-only'],
  ['const row = { n: 1 }; state.rows.set("a", row); row.n++', undefined, 'read-only'],
  ['state.rows.c = 1', undefined, 'read-only'],
  ['state.cuont = 1', undefined, 'read-only'],
  ['return [...state.rows.range({ prefix: "a" })].length', 2, 1],
  ['try { return [...state.rows.range({ start: "b" })].length } catch {}', 2, 'invalid-config'],
  ['const row = state.rows.get("a"); row.n++; return state.rows.set("a", row).get("a").n', 1, 2],
  ['Buffer.from(undefined)', 'ERR_INVALID_ARG_TYPE', 'command-failed'],
])('%s replays as before, and is checked from the entry on', (code, old, now) => {
  captureWarnings();
  const { state, call, ask } = replica(before);
  expect(call('evaluate', code)).toBe(old);
  state.features = allFeatures;
  expect(call('evaluate', `state.count++; ${code}`)).toBe(now);
  expect(ask('return state.count')).toBe(typeof now === 'string' ? 0 : 1);
});

test('queries obey their options and read copies at any level', () => {
  const { ask } = replica(before);
  expect(ask('return [...state.rows.range({ prefix: "a" })].length')).toBe(1);
  expect(() => ask('return [...state.rows.range({ start: "b" })]')).toThrow('invalid option');
  for (const _ of [1, 2])
    expect(ask('return [++state.rows.get("a").n, state.names.pop()]')).toEqual([2, 'ada']);
});

test('a migration is checked too, and may change what it reads of the old state', () => {
  const migrated = (features: Features, code: string) => {
    const { apply, ask } = replica(
      features,
      machine({
        version: 2,
        from: shop,
        retired: ['rows', 'top', 'names', 'count'],
        state: { moved: orderedMap() },
        migrate: (old, state) => new Function('old', 'state', code)(old, state),
        commands: { evaluate },
        queries: { evaluate },
      }),
    );
    const outcome = apply(encodeEntry({ type: 'activate', version: 2 }));
    return outcome === 2 ? ask('return state.moved.get("a").n') : outcome;
  };
  const move = 'const row = old.rows.get("a"); row.n++; state.moved.set("a", row)';
  expect([migrated(before, move), migrated(allFeatures, move)]).toEqual([1, 2]);
  expect(migrated(allFeatures, `${move}; row.n++`)).toBe('read-only');
});

describe('an idempotency key', () => {
  test('belongs to a command and its input, also after a snapshot', () => {
    const { state, call } = replica(allFeatures);
    const first = [1, { a: 1, b: 2 }];
    for (const _ of [1, 2]) {
      expect(call('echo', { a: 1, b: 2 }, 'key')).toEqual(first);
      expect(call('echo', { b: 2, a: 1 }, 'key')).toEqual(first);
      expect(call('echo', { a: 2, b: 2 }, 'key')).toBe('invalid-input');
      expect(call('other', undefined, 'key')).toBe(2);
      state.decode(joinBytes(chunksOf(state.encode())));
    }
  });

  test("is unlike a session's number, which no second command may use", async () => {
    const cluster = await testCluster({ options: { logger: silentLogger } });
    onTestFinished(() => cluster.close());
    const { commands } = (await cluster.group('shop', shop))[0]!;
    for (const sequence of [1, 2]) {
      const session = { client: 'till', sequence };
      await commands.echo('a', { session });
      await expect(commands.other(undefined, { session })).rejects.toThrow('another command');
    }
    await commands.echo('a', { idempotencyKey: 'key' });
    expect(await commands.other(undefined, { idempotencyKey: 'key' })).toBe(4);
  });

  test('from before the entry answers any retry', () => {
    const { state, call } = replica(before);
    call('echo', 'ada', 'key');
    for (const features of [before, allFeatures]) {
      state.features = features;
      expect([call('echo', 'bob', 'key'), call('other', 1, 'key')]).toEqual([
        [1, 'ada'],
        [1, 'ada'],
      ]);
    }
  });
});

test('a new group is strict from its first command, and logs none that reads a real clock', async () => {
  const cluster = await testCluster({ options: { logger: silentLogger } });
  onTestFinished(() => cluster.close());
  const [group] = await cluster.group(
    'shop',
    machine({
      state: shop.state,
      commands: { evaluate, stamp: (state) => (state.count = Date.now() + performance.now()) },
    }),
  );
  const { commands, machine: typed } = group!;
  await expect(commands.evaluate('state.rows.a = 1')).rejects.toMatchObject({ code: 'read-only' });
  for (const _ of [1, 2]) {
    const bug = await commands.evaluate('null.a', { idempotencyKey: 'a' }).catch((error) => error);
    expect([bug.code, bug instanceof Refusal]).toEqual(['command-failed', false]);
  }
  const { lastIndex } = typed;
  await expect(commands.stamp()).rejects.toThrow('uses performance.now');
  await expect(group!.propose(await typed.encode('stamp', undefined))).rejects.toThrow(
    'performance.now',
  );
  expect(typed.lastIndex).toBe(lastIndex);

  const [mended] = await cluster.group(
    'mended',
    machine({
      version: 2,
      from: machine({ state: {}, commands: { stamp: () => performance.now() } }),
      changed: ['stamp'],
      state: {},
      commands: { stamp: (_, __: undefined, { timeMs }) => timeMs },
    }),
  );
  expect(await mended!.commands.stamp()).toBeGreaterThan(0);
});

test.each([
  'for (const row of state.rows.values()) row.n++; return state.rows.get("b").n',
  'state.rows.get("b").n++; return [...state.rows.values()][1].n',
  'for (const row of state.rows.values()) if (row.n === 1) state.rows.get("b").n++; else return row.n',
  'for (const row of state.rows.values()) if (row.n === 1) [...state.rows.values()][1].n++; else return row.n',
])('scans and lookups share an entry: %s', (code) => {
  const { ask, call } = replica(allFeatures);
  expect([ask(code), call('evaluate', code)]).toEqual([3, 'read-only']);
});

test('a property that replaces an undefined one is a change', () => {
  const { call } = replica(allFeatures);
  call('evaluate', 'state.rows.set("a", { n: undefined })');
  expect(call('evaluate', 'const row = state.rows.get("a"); delete row.n; row.m = 1')).toBe(
    'read-only',
  );
});
