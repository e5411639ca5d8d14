/** Runs child processes with inherited stdio, as a shell does. */
import { spawn } from 'node:child_process';
import { constants } from 'node:os';
import type { CancelSignal } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';

/** The options of a child process. */
export interface ChildCommand {
  readonly program: string;
  readonly args: readonly string[];
  /** Added to this process's environment. */
  readonly env: Readonly<Record<string, string>>;
  /** Sends SIGTERM when aborted. The child's exit is still awaited. */
  readonly signal: CancelSignal;
}

/**
 * Runs a program until it exits.
 * @returns its exit code, or 128 plus the signal number if a signal killed it, as in shells
 * @throws QuorateError `file-not-found`, `permission-denied`
 */
export function runCommand({ program, args, env, signal }: ChildCommand): Promise<number> {
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, { stdio: 'inherit', env: { ...process.env, ...env } });
    const end = (): void => void child.kill('SIGTERM');
    signal.addEventListener('abort', end, { once: true });
    if (signal.aborted) end();
    child.once('error', (cause: NodeJS.ErrnoException) => {
      signal.removeEventListener('abort', end);
      const code = cause.code === 'EACCES' ? 'permission-denied' : 'file-not-found';
      reject(new QuorateError(code, `cannot run ${program}: ${cause.message}`, { cause }));
    });
    child.once('exit', (code, endedBy) => {
      signal.removeEventListener('abort', end);
      resolve(code ?? 128 + (endedBy === null ? 0 : constants.signals[endedBy]));
    });
  });
}
