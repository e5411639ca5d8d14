/** How much of the conversion from keys to records fits into one log entry. */

import { expect, it, vi } from 'vitest';
import { allFeatures, type Features } from '../../../src/base/features.ts';
import { latin1 } from '../../../src/base/latin1.ts';
import { KvMachine } from '../../../src/kv/machine.ts';
import { toBytes } from '../../../src/primitives/byte-string.ts';
import { LayeredStore } from '../../../src/storage/layered-store.ts';
import { MemoryOrderedStore } from '../../../src/storage/memory-ordered-store.ts';
import { featuresBefore } from '../../compat/features.ts';
import { numbers } from '../support/rig.ts';

const released: Features = featuresBefore('release-0.4');

/** Stores the values under numbered keys, and applies the first entry of the migration. */
function startMigration(folder: string, values: readonly string[], features = allFeatures) {
  const { model, store } = new KvMachine(new LayeredStore(new MemoryOrderedStore(() => {})));
  model.change(
    values.map((value, at) => ({
      key: toBytes(`quorate/${folder}/${at}`),
      value: Buffer.from(value),
      lease: 0n,
    })),
  );
  const scans = vi.spyOn(model, 'keys');
  const batch = new Uint8Array();
  store.apply(
    { type: 'store', action: 'finalize', nowMs: 1_000, space: 0, batch },
    undefined,
    features,
  );
  return {
    records: store.records,
    scanned: scans.mock.calls.map(([from]) => latin1(from)),
    keysLeft: model.countKeys(toBytes('quorate/'), toBytes('quorate0')),
  };
}

it.each([
  [200, 'all features', allFeatures],
  [1_000, 'the features of release 0.3', released],
])('one log entry migrates %i keys with %s', (count, _, features) => {
  expect(startMigration('counter', numbers(count + 3).map(String), features).keysLeft).toBe(3);
});

it('one log entry migrates keys until their values exceed 2 MiB', () => {
  const large = `{}\n${'1'.repeat(2 * 2 ** 20 - 3)}`;
  expect(startMigration('queue/q/waiting', [large, '1', '2', '3']).keysLeft).toBe(2);
});

it("one log entry scans a queue's worker keys once for all the items that it migrates", () => {
  const { scanned, keysLeft } = startMigration('queue/q/waiting', ['1', '2', '3']);
  expect(keysLeft).toBe(0);
  expect(scanned.filter((from) => from === 'quorate/queue/q/worker/')).toHaveLength(1);
});

it('replaying the migration of release 0.3 keeps more than eight windows of a rate limit', () => {
  const window = { used: 1, endsMs: 9_000, perMs: 10_000 };
  const limit = { ...window, others: numbers(9).map(() => window) };
  const { records } = startMigration('limit', [JSON.stringify(limit)], released);
  expect(records.get('quorate/limit/0')).toMatchObject(limit);
});
