/** Keeps what a test file leaves behind from slowing down the next files in its process. */
import { afterAll, vi } from 'vitest';
import { lockScopes } from '../../src/store/runtime/lock-scopes.ts';
import { callContexts } from '../../src/store/workflows/call-context.ts';

afterAll(() => {
  // A handler that waits for a manual clock never ends, so async context would stay tracked, which
  // slows every promise down before Node 24. The next use enables it again.
  lockScopes.storage?.disable();
  callContexts.storage?.disable();
  // Vitest keeps every mock, with the arguments and results of its calls.
  vi.clearAllMocks();
});
