/** The entry point of the worker thread that `openStore({ thread: true })` starts. */

import { trustPrototypes } from '../base/prototypes.ts';
import { serveConsoles } from '../console/console-host.ts';
import { readConsolePage as readPage } from '../platform/http/console-page.ts';
import { leavePool } from '../platform/io/leave-pool.ts';
import { nodePorts } from '../platform/node-ports.ts';
import { keepMallocTrimmed } from '../platform/process/malloc-trim.ts';
import { parentBoard, parentThread } from '../platform/process/store-thread.ts';
import { hostMember } from '../store/backends/thread/member-host.ts';

const parent = parentThread();
if (parent !== undefined) {
  // The application's callbacks run on its own thread. A preload that still gets in here, as from
  // Node's configuration file, has run by now, and the checks go on if it has added anything.
  trustPrototypes();
  void leavePool(parentBoard());
  keepMallocTrimmed();
  hostMember(parent, nodePorts, (channel, backend, instance) =>
    serveConsoles(channel, backend, { instance, readPage }),
  );
}
