/** `quorate/keyv`: a Keyv adapter, for a cache shared by all instances of a service. */
export * from './adapters/keyv/keyv-storage.ts';
