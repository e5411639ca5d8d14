import { expect, test } from 'vitest';
import { QuorateError } from '../base/errors.ts';
import type { OrderedStore } from '../ports/store.ts';
import { measured } from './measured-ports.ts';

test('the store wrapper that measures latency passes on what the underlying store reports after opening', () => {
  const found: { damage?: QuorateError; hasCopiedWrites?: boolean } = {};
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
  expect(store?.hasCopiedWrites).toBe(false);
  found.hasCopiedWrites = true;
  expect(store?.hasCopiedWrites).toBe(true);
});
