/** Runs child processes with inherited stdio, as a shell does. */
import { spawn } from 'node:child_process';
import { constants } from 'node:os';
import type { CancelSignal } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';

/** What a program is started with. */
export interface ChildCommand {
  readonly program: string;
  readonly args: readonly string[];
  /** Beside this process's own environment. */
  readonly env: Readonly<Record<string, string>>;
  /** Tells it to end (SIGTERM), where it is then waited for. */
  readonly signal: CancelSignal;
}

/**
 * Runs a program to its end.
 * @returns its exit code; as shells have it 128 and the signal's number, where a signal ended it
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
