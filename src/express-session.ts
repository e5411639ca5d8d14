/** `quorate/express-session`: sessions shared by all instances of a service. */
export * from './adapters/express-session/session-stores.ts';
