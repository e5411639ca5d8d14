/**
 * npm's `prepare` hook, run before packing and after installing from git or in a clone. It builds
 * dist/, which is not committed.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { installingVariable } from './set-up/install.mjs';
import { root } from './set-up/root.mjs';
import { setUpOrExit } from './set-up.mjs';

// Our own set-up installs and then builds, and holds a lock for which the build here would wait.
const comesFromSetUp = process.env[installingVariable] !== undefined;
const npmInstalls = ['install', 'ci'].includes(process.env.npm_command ?? '');
// `npm install --omit=dev` asks for no tools to build with.
const withoutTools = npmInstalls && !existsSync(join(root, 'node_modules', 'typescript'));

if (!comesFromSetUp && !withoutTools) await setUpOrExit({ install: !npmInstalls });
