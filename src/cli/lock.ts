/** `quorate lock` and `quorate elect`: distributed locks and leader election for shell scripts. */
import { durationMs } from '../base/duration.ts';
import { type Held, runHolding } from '../store.ts';
import { asOperator, operatorUsage } from './operator-access.ts';

const commandUsage = `  COMMAND                runs while the lock is held, and receives SIGTERM before it is lost;
                         QUORATE_FENCING_TOKEN in its environment increases with each holder
${operatorUsage}

  Exits with the command's exit code. Without a command, holds the lock until interrupted.`;

export const lockUsage = `quorate lock NAME [-- COMMAND …]    acquire a distributed lock

  --wait 10s             exit with 1 if not acquired within this time; 0: do not wait
${commandUsage}

  Example: quorate lock backup --wait 0 -- ./backup.sh`;

export const electUsage = `quorate elect NAME [-- COMMAND …]   join a leader election, and run a command while leader

${commandUsage}

  Example: quorate elect mailbox -- node poll-mailbox.js`;

/** Runs `quorate lock`. */
export function lockCommand(args: readonly string[]): Promise<number> {
  return asOperator(args, { wait: 'text' }, async ({ store }, { flags, positionals }) => {
    const [name, ...command] = positionals;
    if (name === undefined) return missingName(lockUsage);
    const signal = terminationSignal();
    const waitMs = flags.wait === undefined ? undefined : durationMs(flags.wait, '-wait');
    const work = (held: Held) => hold(held, { name, command, json: flags.json });
    return unlessTerminated(signal, store.lock(name, work, { signal, waitMs }));
  });
}

/** Runs `quorate elect`. */
export function electCommand(args: readonly string[]): Promise<number> {
  return asOperator(args, {}, async ({ store }, { flags, positionals }) => {
    const [name, ...command] = positionals;
    if (name === undefined) return missingName(electUsage);
    const signal = terminationSignal();
    const work = (held: Held) => hold(held, { name, command, json: flags.json });
    return unlessTerminated(signal, store.lead(name, work, { signal }));
  });
}

/** Fires when the process receives a termination signal. */
function terminationSignal(): AbortSignal {
  const controller = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => controller.abort());
  return controller.signal;
}

/**
 * Waits for `held`. A termination signal while waiting for or holding the lock is not a failure.
 */
async function unlessTerminated(signal: AbortSignal, held: Promise<number>): Promise<number> {
  try {
    return await held;
  } catch (error) {
    if (signal.aborted) return 0;
    throw error;
  }
}

async function hold(
  held: Held,
  options: { readonly name: string; readonly command: readonly string[]; readonly json: boolean },
): Promise<number> {
  const { name, command, json } = options;
  const { signal, fencingToken } = held;
  const [program, ...args] = command;
  if (program === undefined) {
    console.log(json ? JSON.stringify({ name, fencingToken }) : `${name} is held: ${fencingToken}`);
    await new Promise<void>((resolve) => {
      signal.addEventListener('abort', () => resolve(), { once: true });
      if (signal.aborted) resolve();
    });
    return 0;
  }
  return runHolding(held, program, args);
}

function missingName(usage: string): number {
  console.error(`Missing NAME argument.\n\n${usage}`);
  return 2;
}
