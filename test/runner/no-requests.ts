/**
 * Fails a test that sends a request in a process that it shares with simulations. `fetch` reads the
 * clock when an unread response is collected, which may happen while a later file traps real time.
 */
globalThis.fetch = () => {
  throw new Error('this file sends requests: exclude it from `computing` in vitest.config.ts');
};
