/**
 * Node modules that are required rather than imported, because an import evaluates every export.
 * `http.WebSocket` loads all of `fetch`, which costs more than the rest of
 * startup so far. An export of `tls` loads all root certificates.
 */
export const http = process.getBuiltinModule('node:http');
export const tls = process.getBuiltinModule('node:tls');
