/** Platform support for running many simulations: processes, files and the real clock. */
import { fork } from 'node:child_process';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';

/** How many simulations can run in parallel. */
export function coreCount(): number {
  return availableParallelism();
}

/** A process started by {@link runSelf}. */
export interface SelfRun {
  /** Its exit code, or null if a signal killed it. */
  readonly ended: Promise<number | null>;
  /** Kills the process. */
  end(): void;
}

/** Runs this program in a child process with other arguments. `onMessage` receives its messages. */
export function runSelf(args: readonly string[], onMessage: (message: unknown) => void): SelfRun {
  const [, script = ''] = process.argv;
  const child = fork(script, args, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] });
  child.on('message', onMessage);
  const ended = new Promise<number | null>((resolve, reject) => {
    child.once('error', reject);
    // Wait for `close`, because messages may still be in flight at `exit`.
    child.once('close', (code) => resolve(code));
  });
  return { ended, end: () => void child.kill('SIGKILL') };
}

/** Sends a message from a {@link runSelf} child. Resolves to whether the parent is still there. */
export function tellParent(message: unknown): Promise<boolean> {
  return new Promise((resolve) => {
    if (process.send === undefined) resolve(false);
    else process.send(message, undefined, undefined, (error) => resolve(error === null));
  });
}

/** Reads a text file. */
export function readText(path: string): Promise<string> {
  return readFile(path, 'utf8');
}

/** Writes a text file. */
export function writeText(path: string, text: string): Promise<void> {
  return writeFile(path, text);
}

/** Writes a text file into a folder, creating the folder if necessary. Returns the file's path. */
export async function keepText(folder: string, name: string, text: string): Promise<string> {
  await mkdir(folder, { recursive: true });
  const path = join(folder, name);
  await writeFile(path, text);
  return path;
}
