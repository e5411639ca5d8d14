/** The command table. Commands load lazily, because loading all would double the startup time. */

/** A command's usage text and entry point. */
export interface Command {
  /** Lines that begin with `quorate ` are shown in the overview. */
  readonly usage: string;
  /** Resolves with the exit code. */
  readonly run: (args: readonly string[]) => Promise<number>;
}

export const commands: Readonly<Record<string, () => Promise<Command>>> = {
  async serve() {
    const { serveUsage: usage, serveCommand: run } = await import('./serve.ts');
    return { usage, run };
  },
  async init() {
    const { initUsage: usage, initCommand: run } = await import('./init.ts');
    return { usage, run };
  },
  async bootstrap() {
    const { bootstrapUsage: usage, bootstrapCommand: run } = await import('./bootstrap.ts');
    return { usage, run };
  },
  async status() {
    const { statusUsage: usage, statusCommand: run } = await import('./status.ts');
    return { usage, run };
  },
  async members() {
    const { membersUsage: usage, membersCommand: run } = await import('./members.ts');
    return { usage, run };
  },
  async finalize() {
    const { finalizeUsage: usage, finalizeCommand: run } = await import('./finalize.ts');
    return { usage, run };
  },
  async queue() {
    const { queueUsage: usage, queueCommand: run } = await import('./queue.ts');
    return { usage, run };
  },
  async schedule() {
    const { scheduleUsage: usage, scheduleCommand: run } = await import('./schedule.ts');
    return { usage, run };
  },
  async get() {
    const { getUsage: usage, getCommand: run } = await import('./keys.ts');
    return { usage, run };
  },
  async put() {
    const { putUsage: usage, putCommand: run } = await import('./keys.ts');
    return { usage, run };
  },
  async delete() {
    const { deleteUsage: usage, deleteCommand: run } = await import('./keys.ts');
    return { usage, run };
  },
  async watch() {
    const { watchUsage: usage, watchCommand: run } = await import('./keys.ts');
    return { usage, run };
  },
  async lock() {
    const { lockUsage: usage, lockCommand: run } = await import('./lock.ts');
    return { usage, run };
  },
  async elect() {
    const { electUsage: usage, electCommand: run } = await import('./lock.ts');
    return { usage, run };
  },
  async gossip() {
    const { gossipUsage: usage, gossipCommand: run } = await import('./gossip.ts');
    return { usage, run };
  },
  async recover() {
    const { recoverUsage: usage, recoverCommand: run } = await import('./recover.ts');
    return { usage, run };
  },
  async backup() {
    const { backupUsage: usage, backupCommand: run } = await import('./backup.ts');
    return { usage, run };
  },
  async restore() {
    const { restoreUsage: usage, restoreCommand: run } = await import('./restore.ts');
    return { usage, run };
  },
  async export() {
    const { exportUsage: usage, exportCommand: run } = await import('./export.ts');
    return { usage, run };
  },
  async snapshot() {
    const { snapshotUsage: usage, snapshotCommand: run } = await import('./snapshot.ts');
    return { usage, run };
  },
  async explain() {
    const { explainUsage: usage, explainCommand: run } = await import('./explain.ts');
    return { usage, run };
  },
  async sim() {
    const { simUsage: usage, simCommand: run } = await import('./sim.ts');
    return { usage, run };
  },
  async completion() {
    const { completionUsage: usage, completionCommand } = await import('./completion.ts');
    return { usage, run: (args) => completionCommand(args, commands) };
  },
};
