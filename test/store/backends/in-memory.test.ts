/** Runs the common store suite on virtual time, with native commands and with etcd's API only. */
import { memoryStore } from '../../../src/store.ts';
import { rig } from '../support/rig.ts';
import { storeSuite } from '../support/suites/store-suite.ts';

storeSuite('in memory', async () => {
  const store = memoryStore();
  return {
    stores: [store, store.another()],
    pass: (durationMs) => store.advance(durationMs),
    close: () => store.close(),
  };
});

storeSuite(
  "limited to etcd's API",
  async () => {
    const { store, other, pass, within } = rig('optimistic');
    return { stores: [store, other], pass, close: () => within(0, store.close()) };
  },
  { isNative: false, opensTwice: false },
);
