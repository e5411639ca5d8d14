/** The messages between the store benchmark and its application processes. */
import { Session } from 'node:inspector/promises';
import { type CpuProfile, type Profile, profileOf } from '../member/profile.ts';

/** `quorate` is the recommended setup. `fixed` has fixed members, and neither a thread nor a schedule. */
export type Contender = 'quorate' | 'fixed' | 'synced' | 'single' | 'postgres' | 'etcd';

export interface Setup {
  readonly contender: Contender;
  readonly at: number;
  readonly ports: readonly number[];
  /** The ports through which other instances reach `ports`. */
  readonly remotePorts: readonly number[];
  readonly directory: string;
  readonly libraries: string;
  /** The URL of the `quorate/store` module of another build, to measure instead of this one. */
  readonly build?: string | undefined;
  readonly recover?: 'auto' | undefined;
}

export interface Measured {
  readonly count: number;
  readonly elapsedMs: number;
  readonly latenciesMs?: readonly number[];
  /** The longest time for which the event loop was blocked. */
  readonly blockMs?: number;
  /** The same for the store's worker thread. */
  readonly workerBlockMs?: number;
  /** The heap that a loaded machine takes, and the store's estimate of it. */
  readonly heapMib?: number;
  readonly estimateMib?: number;
}

export interface Reply extends Measured {
  /** Summed over all threads of the process. */
  readonly cpuMs: number;
  readonly profile?: Profile;
}

/** Executes the parent's commands. A failure ends the process, and with it the run. */
export function serve<WorkerCommand>(execute: (order: WorkerCommand) => Promise<Measured>): void {
  const measure = async (order: WorkerCommand): Promise<Reply> => {
    const before = process.cpuUsage();
    const measured = await execute(order);
    const { user, system } = process.cpuUsage(before);
    return { ...measured, cpuMs: (user + system) / 1000 };
  };
  process.on('message', async ({ order, profiled }: { order: WorkerCommand; profiled: boolean }) =>
    process.send!(await (profiled ? withProfile(() => measure(order)) : measure(order))),
  );
  process.on('disconnect', () => process.exit());
  process.send!('ready');
}

async function withProfile(measure: () => Promise<Reply>): Promise<Reply> {
  const session = new Session();
  session.connect();
  await session.post('Profiler.enable');
  await session.post('Profiler.start');
  const reply = await measure();
  const { profile } = await session.post('Profiler.stop');
  session.disconnect();
  return { ...reply, profile: profileOf(profile as CpuProfile, 0) };
}
