/** Creates the store of an embedded backend. */
import type { Backend } from './backends/backend.ts';
import type { OpenStoreOptions } from './backends/embedded/open-options.ts';
import { markCaughtUp } from './runtime/health.ts';
import { Store } from './store.ts';

/** Closes the backend if the store rejects its options. */
export async function storeOn(backend: Backend, options: OpenStoreOptions): Promise<Store> {
  try {
    // The process that runs a member goes by its name, so that items, locks and the overview agree.
    const instance = (): string => backend.memberName ?? options.name;
    markCaughtUp(backend);
    return new Store(backend, { ...options, instance });
  } catch (error) {
    await backend.close();
    throw error;
  }
}
