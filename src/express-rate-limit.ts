/** `quorate/express-rate-limit`: rate limits shared by all instances of a service. */
export * from './adapters/express-rate-limit/rate-limit-store.ts';
