/** Replicas of Next's caches on a store in memory. Importing this installs Next before the file's tests. */
import { afterAll, beforeAll, onTestFinished } from 'vitest';
import type { Store } from '../../src/store.ts';
import { rig } from '../store/support/rig.ts';
import type { modes } from '../store/support/virtual-cluster.ts';
import { NewProject, runMsMax } from './new-project.ts';
import { installedNext } from './next-app.ts';
import { nextReplica, type ReplicaOptions } from './next-rig.ts';

const scratch = new NewProject();
const folders = { project: '', scratch: scratch.folder };
beforeAll(() => {
  folders.project = installedNext(scratch);
}, runMsMax);
afterAll(() => scratch.remove());

/** Injected faults affect only `a`. */
export function replicas(options: ReplicaOptions = {}, mode: (typeof modes)[number] = 'native') {
  const base = rig(mode);
  const on = (store: Store, own: ReplicaOptions = {}) => {
    onTestFinished(() => base.cluster.crash(store));
    return nextReplica(folders, base.cluster, store, own);
  };
  const [a, b] = [on(base.store, options), on(base.other)];
  return { ...base, a, b, added: (own?: ReplicaOptions) => on(base.cluster.open(), own) };
}
