/**
 * Shared lifecycle code for long-running commands under a terminal, service manager or container.
 * In a container they run as PID 1, which ignores signals that have no handler.
 */

const stopSignals = ['SIGINT', 'SIGTERM'] as const;

/**
 * Loads a program that stays. Until it handles signals itself they end it at once, as nothing has been
 * opened yet. A closing terminal counts as SIGTERM, but not for a program started with `nohup`: Node does
 * not preserve the ignored signal, so such a program is recognized by its three standard streams, none
 * of which is a terminal.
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

/** Calls `stop` when this process is asked to end; asked a second time, it ends immediately. */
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
