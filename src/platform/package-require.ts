/** Finds installed packages at run time, from this module or from a bundle that contains it. */
import { createRequire } from 'node:module';

export function packageRequire(): NodeJS.Require {
  // esbuild leaves `import.meta` empty in a CommonJS bundle.
  return createRequire(import.meta.url ?? __filename);
}
