/**
 * Serializes installs and builds within a checkout. The lock file holds its owner's PID, so a stale
 * lock can be detected.
 */
import { linkSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';

const pollMs = 100;
/** Longer than any install plus build. A longer wait means that something is stuck. */
const waitMsMax = 15 * 60_000;

/**
 * Runs `work` while holding the lock of the checkout at `root`.
 * @template T
 * @param {string} root
 * @param {() => Promise<T>} work
 * @returns {Promise<T>}
 */
export async function withLock(root, work) {
  const folder = join(root, '.cache');
  mkdirSync(folder, { recursive: true });
  const path = join(folder, 'set-up.lock');
  const deadline = Date.now() + waitMsMax;
  let announced = false;
  while (!take(path)) {
    if (Date.now() > deadline)
      throw new Error(`Waited too long for ${path}; remove it if nothing runs.`);
    if (!announced) console.log('Waiting for another script to finish setting up …');
    announced = true;
    await pause(pollMs);
  }
  try {
    return await work();
  } finally {
    rmSync(path, { force: true });
  }
}

/**
 * @param {string} path
 * @returns {boolean} whether the lock is now ours
 */
function take(path) {
  // Write a temporary file and link it into place, so that the lock never exists without a PID.
  const own = `${path}.${process.pid}`;
  writeFileSync(own, String(process.pid));
  try {
    linkSync(own, path);
    return true;
  } catch (error) {
    if (/** @type {NodeJS.ErrnoException} */ (error).code !== 'EEXIST') throw error;
    const owner = ownerOf(path);
    if (owner !== undefined && !isAlive(owner)) rmSync(path, { force: true });
    return false;
  } finally {
    rmSync(own, { force: true });
  }
}

/**
 * @param {string} path
 * @returns {number | undefined} the owner's PID, or undefined if the lock was just released
 */
function ownerOf(path) {
  try {
    return Number(readFileSync(path, 'utf8'));
  } catch {
    return undefined;
  }
}

/** @param {number} pid */
function isAlive(pid) {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    // EPERM: the process exists but belongs to another user.
    return /** @type {NodeJS.ErrnoException} */ (error).code === 'EPERM';
  }
}
