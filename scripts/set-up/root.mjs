/** The checkout's root directory, independent of the working directory. */
import { fileURLToPath } from 'node:url';

/** Absolute path of the repository's root, without a slash at its end. */
export const root = fileURLToPath(new URL('../..', import.meta.url)).replace(/[\\/]$/, '');
