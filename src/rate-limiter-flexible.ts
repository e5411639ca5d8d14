/** `quorate/rate-limiter-flexible`: a limiter whose points all instances of a service share. */
export * from './adapters/rate-limiter-flexible/rate-limiter.ts';
