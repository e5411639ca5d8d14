/** Details of etcd's key-value semantics that implementations often get wrong, one test each. */
import { describe, expect, test } from 'vitest';
import { apply, found, fresh, refusal } from '../../test/mvcc/actions.ts';
import { all, bytes, compare, del, get, grant, put, text, txn } from '../../test/mvcc/requests.ts';
import type { KvCommand } from './command.ts';
import type { DeleteRangeResponse, RangeRequest, TxnOperation, TxnResponse } from './request.ts';

describe('revisions', () => {
  test('start at 1, and the first write creates revision 2', () => {
    const model = fresh();
    expect(model.range(all()).revision).toBe(1);
    expect(model.apply(put('a')).outcome.revision).toBe(2);
    expect(model.revision).toBe(2);
  });

  test('are not incremented by an empty delete or a transaction without writes', () => {
    const model = fresh();
    apply(model, put('a'));
    expect(model.apply(del('x', '\0')).outcome).toMatchObject({ deleted: 0, revision: 2 });
    expect(model.apply(txn([get('a')])).outcome.revision).toBe(2);
  });

  test('are shared by all writes of a transaction', () => {
    const model = fresh();
    const { outcome, events } = model.apply(txn([put('b'), get('b'), put('a'), del('c')]));
    expect(outcome).toMatchObject({ revision: 2 });
    expect([...events].map(({ kv }) => [text(kv.key), kv.modRevision])).toEqual([
      ['b', 2],
      ['a', 2],
    ]);
  });
});

describe('range', () => {
  const model = fresh();
  apply(model, put('a', '3'), put('b', '2'), put('c', '1'), put('b', '2'), put('d', '0'), del('d'));

  test('rejects an empty key, and returns nothing for an inverted range', () => {
    expect(refusal(() => model.range(get('', { end: '\0' })))).toBe('key-not-provided');
    expect(model.range(get('c', { end: 'a' }))).toMatchObject({ kvs: [], count: 0 });
  });

  test('treats a range end of one zero byte as unbounded', () => {
    expect(found(model, get('b', { end: '\0' }))).toEqual(['b=2@5.2', 'c=1@4.1']);
  });

  test('`count` ignores the limit and the revision filters, while `more` considers only keys that pass the filters', () => {
    expect(model.range(all({ limit: 1 }))).toMatchObject({ count: 3, more: true });
    expect(model.range(all({ limit: 1, minModRevision: 5 }))).toMatchObject({
      count: 3,
      more: false,
    });
    expect(model.range(all({ countOnly: true }))).toMatchObject({ count: 3, kvs: [], more: false });
    expect(model.range(get('a', { minModRevision: 5 }))).toMatchObject({ count: 1, kvs: [] });
  });

  test('sorts ascending by default for targets other than the key', () => {
    const order = (fields: Parameters<typeof all>[0]): string =>
      model
        .range(all(fields))
        .kvs.map(({ key }) => text(key))
        .join('');
    expect(order({ sortTarget: 'value' })).toBe('cba');
    expect(order({ sortTarget: 'mod' })).toBe('acb');
    expect(order({ sortTarget: 'version' })).toBe('acb');
    expect(order({ sortTarget: 'create', sortOrder: 'descend', limit: 2 })).toBe('cb');
    expect(order({ sortOrder: 'descend', limit: 2 })).toBe('cb');
    expect(order({ sortTarget: 'value', sortOrder: 'ascend', keysOnly: true, limit: 1 })).toBe('c');
  });

  test('applies the limit before sorting if no order is given, as in etcd', () => {
    const request = all({ sortTarget: 'value', limit: 1 });
    expect(found(model, request)).toEqual(['b=2@5.2']);
    expect(found(model, { ...request, maxModRevision: 9 })).toEqual(['c=1@4.1']);
  });

  test('rejects unknown sort options', () => {
    for (const wrong of [{ sortTarget: 'x' }, { sortOrder: 'x' }]) {
      const request = { ...all(), ...wrong } as RangeRequest;
      expect(refusal(() => model.range(request))).toBe('invalid-sort-option');
    }
  });

  test('reads earlier revisions, and reports the current revision in the header', () => {
    expect(found(model, all({ revision: 3 }))).toEqual(['a=3@2.1', 'b=2@3.1']);
    expect(model.range(all({ revision: 6 }))).toMatchObject({ count: 4, revision: 7 });
    expect(model.range(all({ revision: 3, limit: 1 }))).toMatchObject({ count: 2, more: true });
    expect(found(model, all({ revision: -1 }))).toHaveLength(3);
    expect(refusal(() => model.range(all({ revision: 8 })))).toBe('future-revision');
  });
});

describe('put', () => {
  test('requires an existing key for ignoreValue and ignoreLease', () => {
    const model = fresh();
    expect(refusal(() => model.apply(put('a', '', { ignoreValue: true })))).toBe('key-not-found');
    expect(refusal(() => model.apply(put('a', 'x', { ignoreLease: true })))).toBe('key-not-found');
    apply(model, grant(1n), put('a', '1', { lease: 1n }));
    apply(
      model,
      put('a', '', { ignoreValue: true, lease: 1n }),
      put('a', '2', { ignoreLease: true }),
    );
    expect(model.range(get('a')).kvs[0]).toMatchObject({
      value: bytes('2'),
      lease: 1n,
      version: 3,
    });
    expect(model.revision).toBe(4);
  });

  test('rejects contradictory options', () => {
    const model = fresh();
    expect(refusal(() => model.apply(put('')))).toBe('key-not-provided');
    expect(refusal(() => model.apply(put('a', 'x', { ignoreValue: true })))).toBe('value-provided');
    const both = put('a', '', { ignoreLease: true, lease: 1n });
    expect(refusal(() => model.apply(both))).toBe('lease-provided');
  });

  test('without a lease detaches the key from its previous lease', () => {
    const model = fresh();
    apply(model, grant(1n), grant(2n), put('a', '', { lease: 1n }), put('b', '', { lease: 1n }));
    apply(model, put('a'), put('b', '', { lease: 2n }));
    expect([model.leaseKeys(1n), model.leaseKeys(2n)]).toEqual([[], [bytes('b')]]);
    apply(model, { type: 'lease-revoke', id: 1n });
    expect(model.keyCount).toBe(2);
  });

  test('a range deletion of thousands of keys reports each key once, in order, at one revision', () => {
    const model = fresh();
    const keys = Array.from({ length: 2_001 }, (_, i) => `k${String(i).padStart(4, '0')}`);
    // Also cover a key that the index must split because of its length, and a deleted one (`k`).
    keys.push(`k2001${'x'.repeat(2_000)}`);
    apply(model, ...keys.map((key) => put(key)), put('l'), put('k'), del('k'));
    const { outcome, events } = model.apply(txn([del('k', 'l', true), put('m')]));
    const { responses } = outcome as TxnResponse;
    const [deletion] = responses as [DeleteRangeResponse];
    expect(deletion.deleted).toBe(keys.length);
    expect(deletion.prevKvs.map(({ key }) => text(key))).toEqual(keys);
    expect([...events].map(({ type, kv }) => `${type} ${text(kv.key)}`)).toEqual([
      ...keys.map((key) => `delete ${key}`),
      'put m',
    ]);
    expect(new Set([...events].map(({ kv }) => kv.modRevision))).toEqual(new Set([model.revision]));
    expect(model.keyCount).toBe(2);
  });

  test('a put or delete with prevKv returns the previous value', () => {
    const model = fresh();
    apply(model, put('a', '1'));
    const { outcome, events } = model.apply(put('a', '2', { prevKv: true }));
    expect(outcome).toMatchObject({ prevKv: { value: bytes('1'), version: 1 } });
    expect(events.at(0)!.prevKv).toMatchObject({ value: bytes('1') });
    expect(model.apply(del('a', '', true)).outcome).toMatchObject({
      deleted: 1,
      prevKvs: [{ value: bytes('2') }],
    });
    const again = model.apply(put('a', '3', { prevKv: true }));
    expect([again.outcome, again.events.at(0)!.prevKv]).toMatchObject([
      { prevKv: undefined },
      undefined,
    ]);
  });
});

describe('transactions', () => {
  const many = (count: number): TxnOperation[] =>
    Array.from({ length: count }, (_, at) => put(`k${at}`));

  test('allow 128 operations per list, and nested transactions count against the same limit', () => {
    const model = fresh();
    const outcome = (request: TxnOperation): string =>
      refusal(() => model.apply(request as KvCommand));
    expect(outcome(txn(many(128)))).toBe('nothing');
    expect(outcome(txn(many(129)))).toBe('too-many-operations');
    expect(outcome(txn([], many(129)))).toBe('too-many-operations');
    expect(outcome(txn([...many(99), txn([get('a')])]))).toBe('nothing');
    expect(outcome(txn([...many(126), txn([get('a'), get('b')])]))).toBe('too-many-operations');
    const other = compare('a', 'equal', { target: 'version', version: 0 });
    expect(outcome(txn([], [], ...new Array(129).fill(other)))).toBe('too-many-operations');
  });

  test.each([
    ['put twice', [put('a'), put('a')]],
    ['put and deleted', [put('a'), del('a')]],
    ['deleted in a range and put', [del('0', 'b'), put('a')]],
    ['deleted to the end of all keys and put', [del('0', '\0'), put('a')]],
    ['put again in a nested txn', [put('a'), txn([put('a')])]],
    ['put in two nested txns', [txn([put('a')]), txn([], [put('a')])]],
    ['deleted, then put in a nested txn', [del('a'), txn([put('a')])]],
    ['deleted in a nested txn, then put', [txn([del('a')]), put('a')]],
  ])('reject a key that is %s', (_, operations) => {
    expect(refusal(() => fresh().apply(txn(operations)))).toBe('duplicate-key');
  });

  test.each([
    ['put in both branches', [txn([put('a')], [put('a')])]],
    ['deleted twice', [del('a', 'c'), del('b', 'd')]],
    ['put at the exclusive end of a deleted range', [del('0', 'a'), put('a')]],
  ])('allow a key that is %s', (_, operations) => {
    expect(refusal(() => fresh().apply(txn(operations)))).toBe('nothing');
  });

  test('a missing key fails value comparisons, and its other fields compare as 0', () => {
    const model = fresh();
    apply(model, put('b', 'x'));
    const holds = (...compares: ReturnType<typeof compare>[]): boolean =>
      (model.apply(txn([], [], ...compares)).outcome as { succeeded: boolean }).succeeded;
    expect(holds(compare('a', 'not-equal', { target: 'value', value: bytes('x') }))).toBe(false);
    expect(holds(compare('a', 'equal', { target: 'version', version: 0 }))).toBe(true);
    expect(holds(compare('a', 'less', { target: 'mod', modRevision: 1 }))).toBe(true);
    expect(holds(compare('a', 'equal', { target: 'lease', lease: 0n }))).toBe(true);
    expect(holds(compare('b', 'greater', { target: 'create', createRevision: 1 }))).toBe(true);
  });

  test('a comparison of a range must hold for every key', () => {
    const model = fresh();
    apply(model, put('a', '1'), put('b', '1'), put('c', '2'));
    const holds = (end: string): unknown =>
      model.apply(txn([], [], compare('a', 'equal', { target: 'value', value: bytes('1') }, end)))
        .outcome;
    expect([holds('c'), holds('\0')]).toMatchObject([{ succeeded: true }, { succeeded: false }]);
  });

  test('nested comparisons see the initial state, and reads see earlier writes', () => {
    const model = fresh();
    const inner = txn(
      [put('b', 'there')],
      [put('b', 'absent')],
      compare('a', 'greater', { target: 'version', version: 0 }),
    );
    const { outcome } = model.apply(txn([put('a', '1'), get('a'), inner, all({ revision: 1 })]));
    expect(found(model, get('b'))).toEqual(['b=absent@2.1']);
    expect(outcome).toMatchObject({
      responses: [
        { revision: 2 },
        { revision: 2, count: 1 },
        { revision: 0, succeeded: false },
        { revision: 2, count: 0 },
      ],
    });
  });

  test('are fully validated before the first write', () => {
    const model = fresh();
    apply(model, put('x'), put('x'), { type: 'compact', revision: 3 });
    const before = model.hash;
    for (const [code, last] of [
      ['lease-not-found', put('b', '', { lease: 9n })],
      ['key-not-found', put('b', '', { ignoreValue: true })],
      ['future-revision', get('x', { revision: 4 })],
      ['compacted', get('x', { revision: 2 })],
    ] as const) {
      expect(refusal(() => model.apply(txn([put('a'), txn([last])])))).toBe(code);
      expect([model.revision, model.hash, model.keyCount]).toEqual([3, before, 1]);
    }
  });
});
