/** Small entries that once cost far more than their size, or stopped every member. */

import { describe, expect, it, vi } from 'vitest';
import { allFeatures, type Features } from '../../../src/base/features.ts';
import { type Command, encodeCommand } from '../../../src/kv/command.ts';
import { KvMachine } from '../../../src/kv/machine.ts';
import { compareOf, putRequest, rangeRequest, txnRequest } from '../../../src/mvcc/make-request.ts';
import type { TxnOperation } from '../../../src/mvcc/request.ts';
import type { AppliedBatch } from '../../../src/primitives/native/batch-runner.ts';
import { sizeOf } from '../../../src/primitives/native/entry-budget.ts';
import {
  decodeMessage,
  encodeMessage,
  messageKinds,
  type Response,
} from '../../../src/primitives/native/protocol.ts';
import type { StoreCommand } from '../../../src/primitives/native/store-machine.ts';
import { LayeredStore } from '../../../src/storage/layered-store.ts';
import { MemoryOrderedStore } from '../../../src/storage/memory-ordered-store.ts';
import { featuresBefore } from '../../compat/features.ts';
import { accessRules } from '../support/fuzz/harness.ts';
import { numbers } from '../support/rig.ts';

const released: Features = featuresBefore('release-0.4');
const policy = { attempts: 3, retryMs: 0, visibilityMs: 30_000 };
const claim = ['claim', { queue: 'q', lease: 'a', by: 'me', max: 1, policy, isolation: 0 }, 0];

function replica(features = allFeatures, kept = false) {
  const machine = new KvMachine(new LayeredStore(new MemoryOrderedStore(() => {})), { kept });
  const state = { index: 0, nowMs: 1_000, features };
  const apply = (command: Command, user = 'root') => {
    const bytes = encodeCommand(command, { user, revision: 1_000 });
    const context = { index: ++state.index, term: 1, timeMs: 0, features: state.features };
    while (machine.workAhead(bytes, context));
    return machine.apply(bytes, context);
  };
  const log = (action: StoreCommand['action'], batch: Uint8Array = Uint8Array.of()) =>
    apply({ type: 'store', action, nowMs: state.nowMs, space: 0, batch });
  const send = (calls: unknown[], sinceMs = 1_000) => {
    const header = JSON.stringify({ client: 'c', sequence: state.index, sinceMs, calls });
    const outcome = log(
      'commands',
      encodeMessage(messageKinds.commands, header, [Uint8Array.of()]),
    );
    if (!outcome.ok) throw outcome.error;
    return outcome.value as AppliedBatch;
  };
  const values = (applied: AppliedBatch) =>
    decodeMessage<Response>(machine.store.respond(applied, 0)).header.results!.map(
      (result) => (result as readonly unknown[])[0],
    );
  const finalize = () => {
    log('finalize');
    while (machine.store.format!.migrating !== undefined) log('tick');
  };
  apply({ type: 'lease-grant', id: 10n, ttlSeconds: 10 });
  return { machine, state, apply, log, send, values, finalize };
}

describe('a queue or rate-limit key with unusual content, when finalize() migrates it from etcd keys to native records', () => {
  it.each([
    [allFeatures, '000000000005000-x'],
    [released, 'a/b'],
  ])('becomes a queue item that can be delayed and claimed (%#)', (features, id) => {
    const t = replica(features);
    t.apply(putRequest('quorate/queue/q/waiting/000000000005000-x', '{"pushedId":"a/b"}\n1'));
    t.finalize();
    Object.assign(t.state, { nowMs: 9_000, features: allFeatures });
    expect(t.values(t.send([claim]))).toMatchObject([{ grants: [{ id }] }]);
  });

  it('becomes a rate limit with only valid windows, and at most eight', () => {
    const t = replica();
    const others = Array(100).fill({ used: 1, endsMs: 9e6 });
    const stored = { used: 1, endsMs: { valueOf: 1, toString: 1 }, others };
    t.apply(putRequest('quorate/limit/l', JSON.stringify(stored)));
    t.finalize();
    expect(t.machine.store.records.get('quorate/limit/l')).toMatchObject({
      endsMs: 9e6,
      others: { length: 7 },
    });
  });
});

it('bounds the results stored for deduplication when a release 0.3 batch repeats a call with a large result', () => {
  const t = replica(released);
  t.finalize();
  t.send([['push', { queue: 'q', id: 'i' }, 1]]);
  const { id, token } = (t.values(t.send([claim]))[0] as { grants: [Record<string, unknown>] })
    .grants[0];
  const step = { kind: 'step', name: 's', occurrence: 0 };
  const args = { queue: 'q', claim: { id, token }, step, result: '1'.repeat(600_000) };
  const { results } = t.send([['step', args, 0], ...Array(998).fill(0), claim]);
  expect(sizeOf(t.machine.store.records.get('#client/c'))).toBeLessThan(40 * 2 ** 20);
  expect(results.slice(-2)).toMatchObject([
    { code: 'answer-not-kept', maybeApplied: true },
    [{ grants: [] }, expect.any(Number), 0],
  ]);
});

describe('a queue item whose id release 0.3 stored twice', () => {
  const push = (delayMs?: number) => ['push', { queue: 'q', id: 'i', delayMs }, 1];
  const item = { queue: 'q', id: 'i' };
  const send = ['send', { ...item, name: 'event', value: '1' }, 0];
  const withTwins = (delayMs?: number) => {
    const t = replica(released);
    t.finalize();
    t.send([push()]);
    t.send([['claim', { ...(claim[1] as object), policy: { ...policy, attempts: 0 } }, 0]]);
    t.send([send, push(delayMs)]);
    return t;
  };

  it.each(['waiting', 'delayed', 'running'])(
    'does not crash members when retry() has overwritten the %s duplicate',
    (state) => {
      const t = withTwins(state === 'delayed' ? 5_000 : undefined);
      if (state === 'running') t.send([claim]);
      t.send([
        ['retry', item, 0],
        ['cancel', item, 0],
      ]);
      t.state.features = allFeatures;
      const listing = t.machine.store.query(
        [['items', { queue: 'q', state, limit: 5 }, 0]],
        undefined,
        0,
      );
      expect(listing.results).toMatchObject([[{ items: [] }, expect.any(Number), 0]]);
      const purge = (state: string) => ['purge', { queue: 'q', state }, 0];
      const configure = ['queue-configure', { queue: 'q', settings: { groupConcurrency: 1 } }, 0];
      t.send([configure, purge('waiting'), purge('delayed')]);
      t.state.nowMs += 60_000;
      expect(t.log('tick').ok).toBe(true);
      expect(t.apply({ type: 'lease-revoke', id: 10n }).ok).toBe(true);
      t.apply({ type: 'lease-grant', id: 10n, ttlSeconds: 10 });
      const applied = t.send([['push', { queue: 'q', id: 'next' }, 1], claim]);
      expect(t.values(applied)).toMatchObject([null, { grants: [{ id: 'next' }] }]);
    },
  );

  it('can still receive events after its duplicate was discarded', () => {
    const t = withTwins();
    t.send([send, ['discard', item, 0]]);
    t.state.features = allFeatures;
    expect(t.values(t.send([send]))).toEqual([true]);
  });
});

it('ignores a batch of calls with a timestamp far in the future, whose deduplication record would never expire', () => {
  const t = replica();
  t.finalize();
  expect(t.send([claim], Number.MAX_SAFE_INTEGER)).toBeUndefined();
  expect(t.machine.store.records.get('#client/c')).toBeUndefined();
  expect(t.send([claim], 3_600_000).results).toHaveLength(1);
});

it('bounds the deduplication records and sessions that a non-root user can add once the storage quota is exceeded', () => {
  const t = replica();
  t.finalize();
  for (const command of accessRules) t.apply({ type: 'auth', command });
  const send = (user: string, client: string, space: number, calls: unknown[]) => {
    const header = JSON.stringify({ client, sequence: t.state.index, sinceMs: 1_000, calls });
    const batch = encodeMessage(messageKinds.commands, header);
    return t.apply({ type: 'store', action: 'commands', nowMs: 1_000, space, batch }, user);
  };
  const holding = { key: 'app/'.repeat(300), token: 1 };
  const rejected = [['write', { changes: {}, holding }, 0], ...Array(999).fill(0)];
  // A client's deduplication record replaces its previous one, so one client adds no more data.
  for (const _ of numbers(40)) expect(send('app', 'steady', 1, rejected).ok).toBe(true);
  const accepted = numbers(40).filter((at) => send('app', `new${at}`, 1, rejected).ok).length;
  expect(accepted).toBeGreaterThan(20);
  expect(accepted).toBeLessThan(40);
  const session = [['session', { lease: 'b', ttlSeconds: 10 }, 0]];
  expect(send('app', 'late', 1, session)).toMatchObject({ error: { code: 'no-space' } });
  expect(t.machine.store.records.get('#client/late')).toBeUndefined();
  expect(send('root', 'operator', 1, session).ok).toBe(true);
  expect(send('app', 'late', 0, rejected).ok).toBe(true);
  expect(send('app', 'later', 1, rejected).ok).toBe(true);
});

it.each([
  ['once without the lock index', 2],
  ['never with the lock index', 0],
])("a batch of lock calls scans each semaphore's keys %s", (_, scanCount) => {
  const t = replica();
  t.finalize();
  const join = (name: string, permits: number) =>
    numbers(50).map((at) => ['lock', [`quorate/lock/${name}/a-${at}`, '', 'a', permits], 0]);
  const applied = t.send([...join('wide', 50), ...join('narrow', 49)]);
  if (scanCount > 0) t.machine.store.locks.index.clear();
  const scans = vi.spyOn(t.machine.model, 'keys');
  // The first caller of each semaphore needs no scan, because it is uncontended.
  expect(t.values(applied)).toEqual([...Array(51).fill(true), ...Array(49).fill(false)]);
  expect(scans).toHaveBeenCalledTimes(scanCount);
  t.send([
    ['unlock', ['quorate/lock/narrow/a-0', (applied.results[50] as [true, number, 0])[1]], 0],
  ]);
  expect(t.values(applied).at(-1)).toBe(true);
});

describe("a transaction of etcd's API", () => {
  const write = putRequest('written', '');
  const nested = (operation: TxnOperation) =>
    txnRequest([], [write, ...Array(30).fill(txnRequest([], Array(30).fill(operation)))]);
  const withData = (features: Features, kept: boolean) => {
    const t = replica(features, kept);
    for (const at of numbers(10)) t.apply(putRequest(`k${at}`, new Uint8Array(400_000)));
    return t;
  };
  const sameValue = { target: 'value', value: Uint8Array.of() } as const;

  it.each([false, true])(
    'is rejected if it reads the same data too often (on disk: %s)',
    (kept) => {
      const t = withData(allFeatures, kept);
      const { revision } = t.machine.model;
      const compare = compareOf('k', 'greater', sameValue, { prefix: true });
      for (const request of [
        nested(rangeRequest('k1')),
        txnRequest([], [write, ...Array(100).fill(rangeRequest('k', { prefix: true }))]),
        txnRequest(Array(100).fill(compare), [write]),
        txnRequest(
          [],
          [putRequest('new', new Uint8Array(3e6)), ...Array(100).fill(rangeRequest('new'))],
        ),
      ])
        expect(t.apply(request)).toMatchObject({ error: { code: 'too-many-operations' } });
      expect(t.machine.model.revision).toBe(revision);
    },
  );

  it('may repeat cheap reads (with a limit, keysOnly or countOnly) a hundred times', () => {
    const t = withData(allFeatures, true);
    for (const options of [{ limit: 1 }, { keysOnly: true }, { countOnly: true }]) {
      const reads = Array(100).fill(rangeRequest('k', { prefix: true, ...options }));
      expect(t.apply(txnRequest([], [write, ...reads])).ok).toBe(true);
    }
  });

  it('may repeat moderately large reads that release 0.3 accepted', () => {
    const t = withData(allFeatures, true);
    const large = putRequest('large', new Uint8Array(1.5 * 2 ** 20));
    const prefixes = Array(100).fill(rangeRequest('k', { prefix: true }));
    for (const request of [
      txnRequest(
        [],
        [large, putRequest('m', new Uint8Array(2e6)), ...Array(126).fill(rangeRequest('k1'))],
      ),
      txnRequest(Array(128).fill(compareOf('large', 'greater', sameValue)), [write]),
      txnRequest([], [write], prefixes),
      txnRequest([compareOf('absent', 'greater', sameValue)], prefixes, [write]),
    ])
      expect(t.apply(request).ok).toBe(true);
  });

  it('with excessive reads is still accepted when replayed from a log of release 0.3', () => {
    expect(withData(released, true).apply(nested(rangeRequest('k1'))).ok).toBe(true);
  });

  it('checks the permissions for a lease once, however many of its puts use that lease', () => {
    const t = replica();
    for (const command of accessRules) t.apply({ type: 'auth', command });
    const scans = vi.spyOn(t.machine.model, 'leaseKeys');
    const puts = numbers(100).map((at) => putRequest(`app/${at}`, '', { lease: 10n }));
    expect(t.apply(txnRequest([], puts), 'app').ok).toBe(true);
    expect(scans).toHaveBeenCalledTimes(1);
  });
});
