/**
 * Runs the common store suite on a store that connects to an embedded member of another process.
 */

import { connect } from '../../../src/client.ts';
import { temporaryDirectory } from '../../../src/platform/files/temporary-directory.ts';
import { silentLogger as logger } from '../../../src/ports/logger.ts';
import { connectStore, openStore } from '../../../src/store.ts';
import { freePorts } from '../../processes/ports.ts';
import { patientStore } from '../../processes/waiting.ts';
import { storeSuite } from '../support/suites/store-suite.ts';

storeSuite('a member from outside', async () => {
  const directory = await temporaryDirectory();
  const [port] = await freePorts(1);
  const listen = `127.0.0.1:${port}`;
  const options = {
    name: 'a',
    dataDir: directory.path,
    tickMs: 10,
    secret: 'secret',
    listen,
    logger,
  };
  const store = await openStore(options);
  const stores = [0, 1].map(() => {
    const client = connect({ endpoints: [listen], secret: 'secret', logger });
    return connectStore({ ...patientStore, client, logger });
  });
  return {
    stores,
    pass: (durationMs) => new Promise((resolve) => setTimeout(resolve, durationMs)),
    close: async () => {
      await Promise.all(stores.map((each) => each.close()));
      await store.close();
      await directory.remove();
    },
  };
});
