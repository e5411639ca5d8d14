/**
 * Shared lifecycle code for long-running commands under a terminal, service manager or container.
 * In a container they run as PID 1, which ignores signals that have no handler.
 */

const stopSignals = ['SIGINT', 'SIGTERM'] as const;

/**
 * Loads a long-running command. Until the command installs its own handlers, a signal exits
 * immediately, as nothing has been opened yet. SIGHUP (a closed terminal) is treated as SIGTERM,
 * except under `nohup`. Node does not inherit `nohup`'s ignored SIGHUP, so `nohup` is assumed when
 * none of the three standard streams is a terminal.
 */
export async function loadDaemon<Program>(load: () => Promise<Program>): Promise<Program> {
  const end = (): void => process.exit(0);
  for (const signal of stopSignals) process.on(signal, end);
  process.on('SIGHUP', () => {
    if (hasTerminal()) process.kill(process.pid, 'SIGTERM');
  });
  try {
    return await load();
  } finally {
    for (const signal of stopSignals) process.off(signal, end);
  }
}

/** Calls `stop` on the first termination signal. A second signal exits immediately. */
export function onStopSignal(stop: () => void): void {
  let isStopping = false;
  const stopOrEnd = (signal: NodeJS.Signals): void => {
    if (isStopping) process.exit(signal === 'SIGINT' ? 130 : 143);
    isStopping = true;
    stop();
  };
  for (const signal of stopSignals) process.on(signal, stopOrEnd);
}

function hasTerminal(): boolean {
  const { stdin, stdout, stderr } = process;
  return [stdin, stdout, stderr].some((stream) => stream.isTTY);
}
