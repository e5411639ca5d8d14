/** `quorate/socket.io`: a Socket.IO cluster adapter on a store's topic or channel. */
export * from './adapters/socket-io/create-adapter.ts';
