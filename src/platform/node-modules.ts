/**
 * Node modules that are required rather than imported, because an import evaluates every export. On
 * Node 22 and later, `http.WebSocket` loads all of `fetch`, which costs more than the rest of
 * startup so far. An export of `tls` loads all root certificates.
 */
import { packageRequire } from './package-require.ts';

/** Node 21 and Node 22 before 22.3 lack `process.getBuiltinModule`. */
export const builtinModule: typeof process.getBuiltinModule =
  process.getBuiltinModule ?? packageRequire();

export const http = builtinModule('node:http');
export const tls = builtinModule('node:tls');
