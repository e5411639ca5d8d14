/** Runs a suite's program with a timeout, and both prints and captures its output. */
import { spawn } from 'node:child_process';
import { root } from '../set-up/root.mjs';

/** Enough to capture a program's last line. Earlier output is printed but not retained. */
const outputCharactersMax = 64 * 1024;

/**
 * @param {string[]} args Node's arguments: a script and its arguments
 * @param {{ timeLimitMs: number, environment?: Record<string, string> }} options
 * @returns {Promise<{ output: string, exitCode: number | undefined, ending: string }>} `output` is
 *   the tail of its stdout, and `ending` describes how it exited
 */
export function runProgram(args, { timeLimitMs, environment = {} }) {
  return new Promise((resolve) => {
    const child = spawn(process.execPath, args, {
      cwd: root,
      env: { ...process.env, ...environment },
      stdio: ['ignore', 'pipe', 'inherit'],
      // Use a separate process group, so that the timeout also kills the program's children.
      detached: process.platform !== 'win32',
    });
    let output = '';
    let timedOut = false;
    const timer = setTimeout(() => {
      timedOut = true;
      endGroup(child);
    }, timeLimitMs);
    const endWithUs = () => endGroup(child);
    // First, so that the program is gone before other handlers remove its files.
    process.prependOnceListener('exit', endWithUs);

    child.stdout.setEncoding('utf8');
    child.stdout.on('data', (text) => {
      process.stdout.write(text);
      output = (output + text).slice(-outputCharactersMax);
    });
    /** @param {number | undefined} exitCode @param {string} ending */
    const settle = (exitCode, ending) => {
      clearTimeout(timer);
      process.off('exit', endWithUs);
      resolve({ output, exitCode, ending });
    };
    child.on('error', (error) => settle(undefined, `could not be started: ${error.message}`));
    child.on('close', (code, signal) => {
      if (timedOut) settle(undefined, `was ended after its limit of ${timeLimitMs / 1000} s`);
      else if (code === null) settle(undefined, `was ended by ${signal}`);
      else settle(code, `ended with exit code ${code}`);
    });
  });
}

/** @param {import('node:child_process').ChildProcess} child */
function endGroup(child) {
  if (child.pid === undefined) return;
  try {
    if (process.platform === 'win32') child.kill('SIGKILL');
    else process.kill(-child.pid, 'SIGKILL');
  } catch {
    // The program has already exited.
  }
}
