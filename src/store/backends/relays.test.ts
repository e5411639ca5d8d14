/** A backend that passes calls on must not fall back to one of `Backend`'s defaults by accident. */
import { expect, it } from 'vitest';
import { Backend } from './backend.ts';
import { SwitchingBackend } from './switching-backend.ts';
import { ProxyBackend } from './thread/backend-calls.ts';

/** These concern the virtual clock of `memoryStore()`, which nothing relays. */
const manualClock = ['expectIo', 'skipsMs', 'checkConnected'];
/** A member that is in another thread or process has no object here, and is neither etcd nor a client. */
const ofOtherKinds = ['served', 'currentRevision', 'alarm', 'clusterStatus', 'user'];
/** The thread and the shared directory each give a `ProxyBackend` their own lifecycle. */
const lifecycle = ['farewellMs', 'renewInBackground', 'onEnd', 'close'];
/** Only a thread can share memory, so it adds this too. */
const sharedMemory = ['leaseReads'];

it.each([
  [SwitchingBackend, manualClock],
  [ProxyBackend, [...manualClock, ...ofOtherKinds, ...lifecycle, ...sharedMemory]],
])('%o relays every member that applies to it', ({ prototype }, inherited) => {
  const defaults = Object.getOwnPropertyNames(Backend.prototype);
  const kept = defaults.filter((name) => !Object.hasOwn(prototype, name));
  expect(kept.sort()).toEqual(inherited.toSorted());
});
