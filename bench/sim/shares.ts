/** Breaks down a simulation's CPU time by component, using V8's profiler in this process. */
import { type Profiler, Session } from 'node:inspector';

/** Components by source path. The first match wins. */
const components: readonly (readonly [part: string, at: RegExp])[] = [
  ['engine and Raft', /^src\/(engine|raft)\//],
  ['member layer', /^src\/member\//],
  ['simulated disk', /^src\/sim\/(sim-(disk|file|inode|volume|stores)|disk-faults|paged-bytes)/],
  ['network', /^src\/sim\/(network|sim-stream|stream-pipe|sim-packets|host-sockets)/],
  ['history, linearizability', /^src\/sim\/checkers\/(history|linearizability)/],
  ['checkers', /^src\/sim\/(checkers\/|run\/taps)/],
  ['workload', /^src\/sim\/(registers\/|run\/cluster)/],
  ['faults', /^src\/sim\/run\//],
  ['world: time, events', /^src\/sim\//],
];

/** Time spent in files that match is attributed to their caller, since all components use them. */
const shared = /^src\/base\//;

/** One component's share of the time. */
export interface Share {
  readonly part: string;
  /** A fraction of the non-idle time, from 0 to 1. */
  readonly share: number;
}

/** Profiles `work` and returns each component's share, largest first. */
export async function sharesOf(work: () => Promise<unknown>): Promise<readonly Share[]> {
  const session = new Session();
  session.connect();
  session.post('Profiler.enable');
  session.post('Profiler.setSamplingInterval', { interval: 500 });
  session.post('Profiler.start');
  await work();
  const profile = await new Promise<Profiler.Profile>((resolve, reject) => {
    session.post('Profiler.stop', (error, stopped) => {
      if (error === null) resolve(stopped.profile);
      else reject(error);
    });
  });
  session.disconnect();
  return sharesIn(profile);
}

function sharesIn({ nodes, samples = [], timeDeltas = [] }: Profiler.Profile): Share[] {
  const componentOf = new Map<number, string>();
  // The profile lists callers before their callees.
  const callers = new Map<number, number>();
  for (const { id, children = [] } of nodes) for (const child of children) callers.set(child, id);
  for (const { id, callFrame } of nodes) {
    const caller = componentOf.get(callers.get(id) ?? -1) ?? 'other';
    componentOf.set(id, ownComponent(callFrame) ?? caller);
  }
  const times = new Map<string, number>();
  let total = 0;
  for (const [at, id] of samples.entries()) {
    const part = componentOf.get(id) ?? 'other';
    if (part === 'idle') continue;
    const tookUs = timeDeltas[at] ?? 0;
    total += tookUs;
    times.set(part, (times.get(part) ?? 0) + tookUs);
  }
  return [...times]
    .map(([part, tookUs]) => ({ part, share: tookUs / total }))
    .sort((a, b) => b.share - a.share);
}

/** A function's component by its source path, or undefined if it is attributed to its caller. */
function ownComponent({
  functionName,
  url,
}: {
  functionName: string;
  url: string;
}): string | undefined {
  if (functionName === '(garbage collector)') return 'garbage collection';
  if (functionName === '(idle)') return 'idle';
  if (functionName === '(program)') return 'turns of the real event loop';
  const at = url.replace(/^.*\/dist\//, '');
  if (url === '' || url.startsWith('node:') || shared.test(at)) return undefined;
  return components.find(([, pattern]) => pattern.test(at))?.[0] ?? 'other';
}
