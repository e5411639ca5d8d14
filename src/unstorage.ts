/** `quorate/unstorage`: a driver for unstorage, the storage layer of Nitro and Nuxt. */
export * from './adapters/unstorage/storage-driver.ts';
