/** An in-memory backend behind a simulated network. Like a remote one, it knows no local state. */
import type {
  AttemptLimits,
  Backend,
  BackendCall,
  WatchedRange,
  WatchReceiver,
} from '../../../src/store/backends/backend.ts';
import { type Defaulted, withDefaults } from '../../../src/store/backends/defaults.ts';
import type { MemoryBackend } from '../../../src/store/backends/memory/memory-backend.ts';

export function relayBackend(
  backend: MemoryBackend,
  send: <T>(call: () => Promise<T>) => Promise<T>,
  overrides: Partial<Backend>,
): Backend {
  class Relay extends withDefaults<Defaulted>() implements Backend {
    native = (request: Uint8Array, limits: AttemptLimits) =>
      send(() => backend.native(request, limits));
    call: BackendCall = (name, input) => send(() => backend.call(name, input));
    members = () => send(() => backend.members());
    watch = (range: WatchedRange, receiver: WatchReceiver) => backend.watch(range, receiver);
    flush = () => backend.flush();
    override close = () => backend.close();
  }
  return Object.assign(new Relay(backend), overrides);
}
