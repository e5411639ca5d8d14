/** Every kind of handler, cause of its signal and reaction to that, and whose outcome must then count. */
import { PermanentError, type Run, type Store } from '../../../src/store.ts';

/** What a handler has of its argument. A lock's callback has no `writes` or `finish`. */
type Given = Pick<Run, 'signal'> & Partial<Pick<Run, 'writes' | 'finish'>>;
/** `outer` is the argument of the handler around it. */
type Handler = (given: Given, outer: Given) => unknown;

export interface Scene {
  readonly store: Store;
  sleep(durationMs: number): Promise<unknown>;
  /** Resolves a little after the signals have fired. */
  readonly interrupted: Promise<unknown>;
}

const aborted = (signal: AbortSignal): Promise<never> =>
  new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));

async function loop({ sleep }: Scene, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) await sleep(50);
}

/** Each with whether its first call counts. */
export const reactions = {
  loops: [false, (scene, { signal }) => loop(scene, signal)],
  throws: [false, (_, { signal }) => aborted(signal)],
  'wraps the error': [
    false,
    (_, { signal }) =>
      aborted(signal).catch((cause) => Promise.reject(new PermanentError('broken', { cause }))),
  ],
  'swallows the error': [false, (_, { signal }) => aborted(signal).catch(() => {})],
  'ignores its signal': [false, (scene, { signal: _ }) => scene.interrupted],
  'pushes a report': [
    false,
    async (scene, { signal, writes }) => {
      await loop(scene, signal);
      writes?.push(scene.store.queue('reports'), 'sent');
    },
  ],
  'throws without taking its signal': [
    false,
    (scene) => scene.interrupted.then(() => Promise.reject(new PermanentError('broken'))),
  ],
  'never takes its signal': [true, (scene) => scene.interrupted],
  'reads an outer signal': [false, (scene, _, { signal }) => loop(scene, signal)],
  'hands over': [
    true,
    async (scene, { signal, writes, finish }) => {
      await loop(scene, signal);
      writes!.push(scene.store.queue('rest'), 'rest');
      return finish!();
    },
  ],
} satisfies Record<string, [boolean, (scene: Scene, given: Given, outer: Given) => unknown]>;

type Start = (store: Store, handler: Handler, stop: AbortSignal) => unknown;

const inJob =
  (call: (store: Store, run: Given, handler: Handler) => unknown): Start =>
  (store, handler, signal) =>
    store.queue('jobs').work((_, run) => call(store, run, handler), { signal });

const pushJob = (store: Store) => store.queue('jobs').push(1, { id: 'item' });

/** How an instance runs each kind, and what makes it run once. */
export const kinds = {
  job: [inJob((_, run, handler) => handler(run, run)), pushJob],
  'job of a worker inside lead()': [
    (store, handler) =>
      store.lead('l', (held) =>
        store.queue('jobs').work((_, run) => handler(run, held), { signal: held.signal }),
      ),
    pushJob,
  ],
  "a queue's step": [
    (store, handler, signal) =>
      store.queue('jobs').work((_, run) => run.step('s', (step) => handler(step, run)), { signal }),
    pushJob,
  ],
  "a workflow's step": [
    (store, handler, signal) =>
      store
        .workflow('jobs')
        .work((_, run) => run.step('s', (step) => handler(step, run)), { signal }),
    (store) => store.workflow('jobs').push(1, { id: 'item' }),
  ],
  hook: [
    (store, handler, signal) =>
      store.queue('jobs').work(() => Promise.reject(new PermanentError('fails')), {
        signal,
        onFailed: (_, run) => handler(run, run),
      }),
    pushJob,
  ],
  'scheduled run': [
    (store, handler, signal) =>
      store.schedule('s', '0 0 1 6 *', (run) => handler(run, run), { signal }),
    (store) => store.runSchedule('s'),
  ],
  'once()': [
    inJob((store, run, handler) => store.once('o', (given) => handler(given, run))),
    pushJob,
  ],
  'once() whose rejection its job swallows': [
    inJob((store, run, handler) => store.once('o', (given) => handler(given, run)).catch(() => {})),
    pushJob,
  ],
  'lock()': [
    inJob((store, run, handler) => store.lock('l', (given) => handler(given, run))),
    pushJob,
  ],
} satisfies Record<string, [Start, (store: Store) => Promise<unknown>]>;

export const causes = ['shutdown', "worker's stop", 'lost session'] as const;

export interface Cell {
  readonly kind: keyof typeof kinds;
  readonly cause: (typeof causes)[number];
  readonly reaction: keyof typeof reactions;
  /** Whether the handler must be called a second time. */
  readonly runsAgain: boolean;
}

function cellOf(kind: Cell['kind'], cause: Cell['cause'], reaction: Cell['reaction']): Cell[] {
  const isUnderLock = kind.startsWith('once()') || kind === 'lock()';
  // A worker's stop does not fire their own signal.
  const needsOwnSignal = !/outer|never|without|ignores/.test(reaction);
  if (isUnderLock && cause === "worker's stop" && (needsOwnSignal || /ignores/.test(reaction)))
    return [];
  if (kind === 'lock()' && reaction === 'hands over') return [];
  if (kind.includes('lead()')) {
    // The leader has taken its signal for the worker, which therefore has no stop of its own.
    const runsAgain = reaction !== 'hands over';
    return cause === "worker's stop" ? [] : [{ kind, cause, reaction, runsAgain }];
  }
  // With an ordinary failure, it is the job's choice.
  if (kind.includes('swallows') && cause === "worker's stop" && /without/.test(reaction)) return [];
  const isLockLost = kind === 'lock()' && cause === 'lost session';
  return [{ kind, cause, reaction, runsAgain: isLockLost || !reactions[reaction][0] }];
}

export const cells: Cell[] = (Object.keys(kinds) as Cell['kind'][]).flatMap((kind) =>
  causes.flatMap((cause) =>
    (Object.keys(reactions) as Cell['reaction'][]).flatMap((each) => cellOf(kind, cause, each)),
  ),
);

/** The first call reacts as the cell says, and later ones return at once. Each writes its number to `call`. */
export function handlerOf({ reaction }: Pick<Cell, 'reaction'>, scene: Scene) {
  const state = { calls: 0 };
  const handler: Handler = (given, outer) => {
    state.calls++;
    given.writes?.put('call', `${state.calls}`);
    return state.calls === 1 ? reactions[reaction][1](scene, given, outer) : undefined;
  };
  return { state, handler };
}
