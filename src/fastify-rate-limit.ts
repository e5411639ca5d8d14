/** `quorate/fastify-rate-limit`: a store for `@fastify/rate-limit` that all instances of a service share. */
export * from './adapters/fastify-rate-limit/rate-limit-store.ts';
