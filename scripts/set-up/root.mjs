/** The checkout's root directory, independent of the working directory. */
import { fileURLToPath } from 'node:url';

/** The absolute path of the repository root, without a trailing slash. */
export const root = fileURLToPath(new URL('../..', import.meta.url)).replace(/[\\/]$/, '');
