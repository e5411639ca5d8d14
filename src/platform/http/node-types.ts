/** The types of Node's HTTP server, for public declarations. */

// biome-ignore-start lint/suspicious/noTsIgnore: the import fails only in a user's project.
/** @ts-ignore The published declarations must also compile without `@types/node`. */
export type { IncomingMessage, Server, ServerResponse } from 'node:http';
// biome-ignore-end lint/suspicious/noTsIgnore: see above
