/** Carries a value through the asynchronous calls of a callback. */
export { AsyncLocalStorage } from 'node:async_hooks';
