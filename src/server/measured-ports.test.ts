import { expect, test } from 'vitest';
import { QuorateError } from '../base/errors.ts';
import type { OrderedStore } from '../ports/store.ts';
import { measured } from './measured-ports.ts';

test('the store wrapper that measures latency passes on corruption that the underlying store detects after opening', () => {
  const found: { damage?: QuorateError } = {};
  const ports = {
    clock: { monotonicMs: () => 0 },
    disk: {},
    stores: {
      open: (_path: string, answer: (store: OrderedStore) => void) => answer(found as OrderedStore),
    },
  };
  const watch = { logSynced: () => {}, storeCommitted: () => {} };
  let store: OrderedStore | undefined;
  measured(ports as unknown as Parameters<typeof measured>[0], watch).stores.open('s', (opened) => {
    store = opened as OrderedStore;
  });
  expect(store?.damage).toBeUndefined();
  found.damage = new QuorateError('store-damaged', 'a record is not what was written');
  expect(store?.damage).toBe(found.damage);
});
