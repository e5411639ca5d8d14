/** Keeps what a test file leaves behind from slowing down the next files in its process. */
import { afterAll, vi } from 'vitest';

afterAll(() => {
  // Vitest keeps every mock, with the arguments and results of its calls.
  vi.clearAllMocks();
});
