import { expect, test } from 'vitest';
import { ModelWorld } from '../../test/mvcc/model-world.ts';
import { del, get, put, txn } from '../../test/mvcc/requests.ts';
import type { KvCommand } from './command.ts';
import type { KeyEvents } from './request.ts';

const keyOf = (at: number): string => `k${String(at).padStart(5, '0')}`;

/**
 * Puts keys with several versions each. Some have leases, one is already deleted, and one is so
 * long that the key index splits it into slices.
 */
function fill({ model }: ModelWorld): void {
  model.apply({ type: 'lease-grant', id: 7n, ttlSeconds: 9 });
  for (let version = 0; version < 3; version++) {
    for (let at = 0; at < 1_600; at += 1 + version) {
      model.apply(put(keyOf(at), `${version}`, { lease: at % 5 === version ? 7n : 0n }));
    }
  }
  model.apply({ type: 'lease-grant', id: 8n, ttlSeconds: 9 });
  for (let at = 0; at < 1_100; at++) model.apply(put(`l${at}`, '', { lease: 8n }));
  model.apply(put(`k1${'x'.repeat(4_000)}`));
  model.apply(del(keyOf(17)));
}

/** The store's contents as one string, which is much faster to compare. */
const dump = ({ store: storage }: ModelWorld): string =>
  Array.from(storage.range({}), ({ key, value }) =>
    Buffer.concat([key, value]).toString('hex'),
  ).join();

const shown = (value: unknown): string =>
  JSON.stringify(value, (_, each: unknown) => (typeof each === 'bigint' ? `${each}` : each));

const told = (events: KeyEvents): string =>
  Array.from(events, ({ type, kv, prevKv }) =>
    [type, kv.key, kv.modRevision, prevKv?.value].join(' '),
  ).join('\n');

/** More than etcd allows by default. */
const many = { transactionOperationsMax: 2_000 };

const commands: readonly KvCommand[] = [
  del('k', 'l'),
  del('k00100', 'k01580', true),
  { type: 'lease-revoke', id: 8n },
  txn(Array.from({ length: 1_200 }, (_, at) => put(`${at % 7}/${at}`, 'v', { lease: 7n }))),
  txn([del('k00100', 'k01500'), put('k'), get('k', { end: 'l' }), txn([del('k01400', 'l')])]),
];

test('a large write that is precomputed in steps with prepare() has the same effect and response as one applied directly', () => {
  for (const command of commands) {
    const [atOnce, ahead] = [new ModelWorld(1, many), new ModelWorld(1, many)];
    for (const world of [atOnce, ahead]) fill(world);
    let steps = 0;
    while (ahead.model.prepare(command)) {
      steps++;
      // Meanwhile, the earlier writes are flushed.
      if (steps === 2) ahead.flush(1);
    }
    expect(steps).toBeGreaterThan(2);
    expect(ahead.model.keyCount).toBe(atOnce.model.keyCount);
    const [expected, got] = [atOnce.model.apply(command), ahead.model.apply(command)];
    expect(shown(got.outcome)).toBe(shown(expected.outcome));
    expect(told(got.events)).toBe(told(expected.events));
    for (const world of [atOnce, ahead]) {
      world.model.apply(put('k00200', 'after'));
      world.model.apply(del('k00100', 'k00300'));
      world.flush(2);
    }
    expect([ahead.model.hash, ahead.model.keyCount]).toEqual([
      atOnce.model.hash,
      atOnce.model.keyCount,
    ]);
    expect(dump(ahead) === dump(atOnce)).toBe(true);
    ahead.crash();
    expect(dump(ahead) === dump(atOnce)).toBe(true);
  }
});

test('a precomputed range deletion is recomputed if another command is applied first', () => {
  const world = new ModelWorld();
  fill(world);
  const command = del('k', 'l');
  while (world.model.prepare(command));
  world.model.apply(put('kx'));
  const keys = world.model.keyCount;
  expect(world.model.apply(command).outcome).toMatchObject({ deleted: keys - 1_100 });
  expect(world.model.range(get('k', { end: 'l' }))).toMatchObject({ kvs: [], count: 0 });
});

test.each([
  { between: [], left: 0 },
  { between: [put('c', '', { lease: 7n })], left: 0 },
  { between: [put('a')], left: 1 },
])(
  'a precomputed lease revocation deletes exactly the keys that are attached when it is applied (%#)',
  ({ between, left }) => {
    const { model } = new ModelWorld();
    model.apply({ type: 'lease-grant', id: 7n, ttlSeconds: 9 });
    for (const key of ['a', 'b']) model.apply(put(key, '', { lease: 7n }));
    const command = { type: 'lease-revoke', id: 7n } as const;
    expect(model.prepare(command)).toBe(false);
    for (const other of between) model.apply(other);
    model.apply(command);
    expect(model.keyCount).toBe(left);
  },
);

test('a precomputed transaction that is invalid throws only when it is applied, and changes nothing', () => {
  const world = new ModelWorld();
  fill(world);
  const command = txn([del('k', 'l'), put('m', '', { lease: 99n })]);
  while (world.model.prepare(command));
  const before = dump(world);
  expect(() => world.model.apply(command)).toThrow('lease-not-found');
  expect(dump(world) === before).toBe(true);
  expect(world.model.range(get('k00100')).count).toBe(1);
});
