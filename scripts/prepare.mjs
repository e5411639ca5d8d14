/**
 * npm's `prepare` hook, run before packing and after installing from git or in a clone. It builds
 * dist/, which is not committed.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { installingVariable } from './set-up/install.mjs';
import { root } from './set-up/root.mjs';
import { setUpOrExit } from './set-up.mjs';

// Our setup script builds after installing, and holds the lock that a build here would wait for.
const comesFromSetUp = process.env[installingVariable] !== undefined;
const npmInstalls = ['install', 'ci'].includes(process.env.npm_command ?? '');
// `npm install --omit=dev` does not install the build tools.
const withoutTools = npmInstalls && !existsSync(join(root, 'node_modules', 'typescript'));

if (!comesFromSetUp && !withoutTools) await setUpOrExit({ install: !npmInstalls });
