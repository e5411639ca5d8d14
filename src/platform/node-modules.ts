/**
 * Modules of Node that are asked for and not imported, for an import reads everything that a module
 * exports. One export of `http` is `WebSocket`, for which Node 22 and later load all of `fetch`: more than
 * the rest of the process costs until then. One of `tls` is the text of all authorities.
 */
import { packageRequire } from './package-require.ts';

/** Node 21 and Node 22 before 22.3 lack `process.getBuiltinModule`. */
export const builtinModule: typeof process.getBuiltinModule =
  process.getBuiltinModule ?? packageRequire();

export const http = builtinModule('node:http');
export const tls = builtinModule('node:tls');
