/** Opens an embedded store on the given ports, such as the simulator's. */
import type { Tuning } from '../../../src/member/startup-options.ts';
import type { Ports } from '../../../src/ports/ports.ts';
import { openBackend } from '../../../src/store/backends/embedded/open-backend.ts';
import type { OpenStoreOptions } from '../../../src/store/backends/embedded/open-options.ts';
import type { Store } from '../../../src/store/store.ts';
import { storeOn } from '../../../src/store/store-on.ts';

export async function openStoreOn(
  ports: Ports,
  options: OpenStoreOptions,
  tuning: Tuning = {},
): Promise<Store> {
  return storeOn(await openBackend(ports, options, tuning), options);
}
