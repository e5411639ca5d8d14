/** Runs the common store suite on one member in this process. */

import { temporaryDirectory } from '../../../src/platform/files/temporary-directory.ts';
import { silentLogger } from '../../../src/ports/logger.ts';
import { openStore } from '../../../src/store.ts';
import { patientStore } from '../../processes/waiting.ts';
import { storeSuite } from '../support/suites/store-suite.ts';

storeSuite('one member', async () => {
  const directory = await temporaryDirectory();
  const options = { name: 'a', dataDir: directory.path, tickMs: 10, logger: silentLogger };
  const store = await openStore({ ...options, ...patientStore });
  return {
    stores: [store, store],
    pass: (durationMs) => new Promise((resolve) => setTimeout(resolve, durationMs)),
    close: async () => {
      await store.close();
      await directory.remove();
    },
  };
});
