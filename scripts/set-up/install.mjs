/**
 * Compares the lockfile with node_modules/.package-lock.json, npm's record of the installed
 * packages. Both have the same format, so the check needs neither npm nor the network.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/**
 * One package in a lockfile. `optional` ones are not installed on unsupported platforms.
 * @typedef {{ version?: string, integrity?: string, link?: boolean, optional?: boolean, devOptional?: boolean, optionalDependencies?: Record<string, string> }} LockedPackage
 * @typedef {Record<string, LockedPackage>} LockedPackages by path, such as `node_modules/vite`
 */

/**
 * Whether the installed packages and their versions match the lockfile exactly.
 * @param {string} root
 */
export function installIsCurrent(root) {
  const installedPath = join(root, 'node_modules', '.package-lock.json');
  if (!existsSync(installedPath)) return false;
  const wanted = readPackages(join(root, 'package-lock.json'));
  const installed = readPackages(installedPath);
  return (
    installDifferences(wanted, installed).length === 0 &&
    // npm's record still lists a package whose folder was deleted manually.
    Object.keys(installed).every((path) => existsSync(join(root, path)))
  );
}

/**
 * The paths at which `installed` differs from `wanted`.
 * @param {LockedPackages} wanted
 * @param {LockedPackages} installed
 * @returns {string[]}
 */
export function installDifferences(wanted, installed) {
  const different = [];
  // Our own optional dependencies are optional only for users. The build needs their types.
  const ours = Object.keys(wanted['']?.optionalDependencies ?? {}).map(
    (name) => `node_modules/${name}`,
  );
  for (const [path, locked] of Object.entries(wanted)) {
    // The empty path is the project itself.
    if (path === '') continue;
    const found = installed[path];
    if (found === undefined) {
      const optional = locked.optional === true || locked.devOptional === true;
      if (!optional || ours.includes(path)) different.push(path);
    } else if (found.version !== locked.version || found.integrity !== locked.integrity) {
      different.push(path);
    }
  }
  for (const path of Object.keys(installed)) {
    if (!(path in wanted)) different.push(path);
  }
  return different;
}

/** Set when the setup script runs npm, so that the `prepare` hook skips its build. */
export const installingVariable = 'QUORATE_SET_UP_INSTALLS';

/**
 * Runs `npm ci`.
 * @param {string} root
 * @returns {string | undefined} an error message, or undefined on success
 */
export function runInstall(root) {
  const { command, args, shell } = npmCommand(process.env, process.platform);
  const result = spawnSync(command, [...args, 'ci', '--no-audit', '--no-fund'], {
    cwd: root,
    env: { ...process.env, [installingVariable]: '1' },
    // stdout belongs to the calling script, so npm's progress output is dropped.
    stdio: ['ignore', 'ignore', 'inherit'],
    shell,
  });
  const error = /** @type {NodeJS.ErrnoException | undefined} */ (result.error);
  if (error?.code === 'ENOENT')
    return 'npm was not found. It comes with Node: https://nodejs.org/.';
  if (error !== undefined) return `npm could not be started: ${error.message}`;
  if (result.status !== 0) return `npm ci failed (exit code ${result.status ?? result.signal}).`;
  if (!installIsCurrent(root)) {
    return 'npm ci ended well, yet node_modules/ still differs from package-lock.json.';
  }
  return undefined;
}

/**
 * The command that runs npm: the one in `npm_execpath` if npm started this script, otherwise the
 * one on the PATH. On Windows the latter is a `.cmd` file, which needs a shell.
 * @param {NodeJS.ProcessEnv} environment
 * @param {NodeJS.Platform} platform
 */
export function npmCommand(environment, platform) {
  const running = environment.npm_execpath;
  if (running !== undefined && /npm-cli\.c?js$/.test(running)) {
    return { command: process.execPath, args: [running], shell: false };
  }
  return { command: 'npm', args: [], shell: platform === 'win32' };
}

/**
 * @param {string} path
 * @returns {LockedPackages}
 */
function readPackages(path) {
  return JSON.parse(readFileSync(path, 'utf8')).packages ?? {};
}
