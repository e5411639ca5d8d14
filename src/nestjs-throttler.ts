/** `quorate/nestjs-throttler`: storage for `@nestjs/throttler` that all instances of a service share. */
export * from './adapters/nestjs-throttler/throttler-store.ts';
