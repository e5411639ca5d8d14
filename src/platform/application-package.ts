/** Loads packages that the application has installed, and Quorate does not depend on. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';
import { packageRequire } from './package-require.ts';
import { systemCode } from './system-errors.ts';

/** Looks in the working directory, beside the main script, and beside Quorate. Undefined if it is missing. */
export function applicationPackage(name: string, directory = process.cwd()) {
  return applicationRequire(name, directory)?.(name);
}

function applicationRequire(name: string, directory = process.cwd()) {
  const files = [path.join(directory, 'package.json'), ...process.argv.slice(1, 2)];
  const requires = [...files.map((file) => createRequire(path.resolve(file))), packageRequire()];
  return requires.find((each) => canResolve(each, name));
}

export function peerPackage(name: string): unknown {
  return peerRequire(name)?.(name);
}

/** The source of a peer's module, or '' if it is missing. */
export function peerText(name: string): string {
  const file = peerRequire(name)?.resolve(name);
  return file === undefined ? '' : readFileSync(file, 'utf8');
}

/** A peer is beside Quorate, unless Quorate is linked into the project. */
function peerRequire(name: string) {
  const own = packageRequire();
  return canResolve(own, name) ? own : applicationRequire(name);
}

function canResolve({ resolve }: NodeJS.Require, name: string): boolean {
  try {
    return resolve(name) !== '';
  } catch (error) {
    if (systemCode(error) === 'MODULE_NOT_FOUND') return false;
    throw error;
  }
}
