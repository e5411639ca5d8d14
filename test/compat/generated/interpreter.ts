/** Runs a generated program on one release's `memoryStore()`, and returns every outcome and effect in order. */
import { silentLogger } from '../../../src/ports/logger.ts';
import type * as storeModule from '../../../src/store.ts';
import type { Program, Step, Subject } from './programs.ts';

export type StoreModule = typeof storeModule;
type Store = ReturnType<StoreModule['memoryStore']>;
export type Line = { readonly what: string; readonly [field: string]: unknown };
type Actions = Record<string, (step: Step) => unknown>;

interface Setting {
  readonly module: StoreModule;
  readonly store: Store;
  readonly program: Program;
  effect(what: string, fields: object): void;
  sleep(durationMs: number): Promise<void>;
}

async function all<Value>(values: AsyncIterable<Value>): Promise<Value[]> {
  const list: Value[] = [];
  for await (const value of values) list.push(value);
  return list;
}

function keys({ store, module }: Setting): Actions {
  const space = store.keyspace('k/', module.json<number>());
  const list = async () => (await all(space.entries())).map(({ key, value }) => [key, value]);
  return {
    put: async ({ id, value, options }) => void (await space.put(id, value, options)),
    get: ({ id }) => space.get(id),
    delete: ({ id }) => space.delete(id),
    swap: ({ id, value }) => space.compareAndSet(id, { expected: value, value: value + 1 }),
    move: ({ id, value }) =>
      space.transaction(async (tx) => {
        const from = await tx.get(id);
        if (from === undefined) throw new Error('nothing to move');
        tx.delete(id);
        tx.put(`moved${value}`, from);
      }),
    count: ({ id, value }) => store.counter(id).add(value),
    limit: async ({ id }) => (await store.limit(id, { points: 1, perMs: 60_000 })).allowed,
    list,
    end: list,
  };
}

function locks({ store, effect, sleep }: Setting): Actions {
  let waiting = new AbortController();
  const hold =
    (what: string, { id, value, options }: Step) =>
    async () => {
      effect(what, { id, value });
      await sleep(options.holdMs as number);
      if (value === 0) throw new Error('bad');
      return value;
    };
  const inBackground = (step: Step, call: Promise<unknown>) =>
    void outcomeOf(() => call).then((outcome) => effect('settled', { id: step.id, outcome }));
  return {
    lock: (step) =>
      inBackground(step, store.lock(step.id, hold('locked', step), { signal: waiting.signal })),
    try: (step) => inBackground(step, store.lock(step.id, hold('locked', step), { waitMs: 0 })),
    once: (step) => inBackground(step, store.once(step.id, hold('once', step))),
    abort() {
      waiting.abort();
      waiting = new AbortController();
    },
  };
}

function itemActions(queue: storeModule.Queue<number>): Actions {
  const get = async ({ id }: Pick<Step, 'id'>) => {
    const { state, value, attempts, result } = (await queue.get(id)) ?? {};
    return { state, value, attempts, result };
  };
  return {
    push: ({ id, value, options }) => queue.push(value, { ...options, id }),
    get,
    cancel: ({ id }) => queue.cancel(id),
    retry: ({ id }) => queue.retry(id),
    discard: ({ id }) => queue.discard(id),
    pause: () => queue.pause(),
    resume: () => queue.resume(),
    purge: ({ value }) => queue.purge(value % 2 ? 'failed' : 'completed'),
    end: () => Promise.all([queue.counts(), ...['a', 'b', 'c'].map((id) => get({ id }))]),
  };
}

function queues({ store, module, program, effect, sleep }: Setting): Actions {
  const queue = store.queue('q', module.json<number>(), program.options);
  const followUps = store.queue('follow-ups', module.json<number>());
  void followUps.work((value) => effect('followed', { value }));
  void queue.work(async (value, { id, attempt, writes }) => {
    effect('attempt', { id, value, attempt });
    if (value % 2) await sleep(5_000);
    if (value >= 6 || (value === 5 && attempt === 1)) throw new Error('bad');
    if (value <= 2) writes.push(followUps, value);
    return value;
  });
  return itemActions(queue);
}

function workflows({ store, module, program, effect }: Setting): Actions {
  const flow = store.workflow<number>('w', module.json<number>(), program.options);
  const children = store.workflow<number>('children', module.json<number>());
  void children.work(async (value, run) => {
    await run.sleep('nap', 10_000);
    return run.step('child', () => effect('child', { value }));
  });
  void flow.work(async (value, run) => {
    const note = (name: string, more?: unknown) =>
      run.step(name, () => effect(name, { id: run.id, value, more }));
    await note('first');
    if (value === 0) return 'early';
    if (value === 1) await run.sleep('day', 86_400_000);
    if (value <= 3) await note('event', await run.waitFor('e', { timeoutMs: 600_000 }));
    if (value === 4) await run.invoke('child', children, value);
    if (value === 5) return run.continueAsNew(2);
    if (value === 6) await run.step('bad', () => Promise.reject(new Error('bad')));
    await note('last');
    return value;
  });
  return { ...itemActions(flow), send: ({ id, value }) => flow.send(id, 'e', value) };
}

/** One run per id collects events for ten seconds. It returns at once while muted, and fails while broken. */
function events({ store, module, program, effect }: Setting): Actions {
  const flow = store.workflow('w', module.json(), program.options);
  const world = { mode: 'open', sent: 0 };
  const pending = new Set<number>();
  /** The events that a run has ended without reading, other than by `cancel()`. */
  const leftOver = new Set<number>();
  void flow.work(async (_, run) => {
    const mode = await run.step('mode', () => {
      if (world.mode !== 'open') for (const event of pending) leftOver.add(event);
      return world.mode;
    });
    if (mode === 'muted') return;
    if (mode === 'broken') throw new module.PermanentError('broken');
    await run.sleep('collect', 10_000);
    const batch: number[] = [];
    for (;;) {
      const event = await run.waitFor('add', { timeoutMs: 1 });
      if (event === undefined) break;
      batch.push(event as number);
    }
    await run.step('handle', () => {
      const own = batch.filter((event) => !leftOver.has(event));
      effect('handled', { own, passedOn: batch.filter((event) => leftOver.has(event)) });
      pending.clear();
      leftOver.clear();
    });
  });
  const setMode = (mode: string) => () => void Object.assign(world, { mode });
  const get = async ({ id }: Pick<Step, 'id'>) => {
    const { state } = (await flow.get(id)) ?? {};
    return { state, hasLeftOver: leftOver.size > 0 };
  };
  return {
    async add({ id, options }) {
      const sent = Array.from({ length: options.count as number }, () => ++world.sent);
      for (const event of sent) pending.add(event);
      if (program.form === 'sendOrStart')
        return Promise.all(
          sent.map((event) => outcomeOf(() => flow.sendOrStart(id, 'add', event, { start: null }))),
        );
      return store.transaction((tx) => {
        tx.push(flow, null, { id, ifExists: 'replace-finished' });
        for (const event of sent) tx.send(flow, id, 'add', event);
      });
    },
    async cancel({ id }) {
      const isCancelled = await flow.cancel(id);
      if (isCancelled) for (const list of [pending, leftOver]) list.clear();
      return isCancelled;
    },
    get,
    mute: setMode('muted'),
    unmute: setMode('open'),
    break: setMode('broken'),
    mend: setMode('open'),
    async end() {
      const moved = (await all(flow.list('failed'))).filter(({ id }) => id !== 'a').length;
      return { ...(await get({ id: 'a' })), moved };
    },
  };
}

/** Each run handles one event, and leaves the others to its successor. Some events repeat a key. */
function successors({ store, module, program, effect }: Setting): Actions {
  const flow = store.workflow<number>('w', module.json<number>(), program.options);
  void flow.work(async (start, run) => {
    const event = await run.waitFor('add');
    await run.sleep('work', 10_000);
    await run.step('handle', () => effect('handled', { id: run.id, start, event }));
    if (event === 7) throw new module.PermanentError('broken');
  });
  return {
    ...itemActions(flow),
    add({ id, value, options }) {
      if (program.form === 'sendOrStart')
        return flow.sendOrStart(id, 'add', value, { ...options, start: value });
      return store.transaction((tx) => {
        tx.push(flow, value, { id, ifExists: 'replace-finished' });
        tx.send(flow, id, 'add', value, options);
      });
    },
  };
}

async function machines({ store, module, effect }: Setting): Promise<Actions> {
  const receipts = store.queue('receipts', module.json<string>());
  void receipts.work((name) => effect('receipt', { name }));
  const bank = module.machine({
    state: { cents: module.map<string, number>(), orders: 0 },
    commands: {
      add({ cents }, [name, amount]: [string, number]) {
        cents.set(name, (cents.get(name) ?? 0) + amount);
        if (cents.get(name)! < 0) throw new module.Refusal('overdrawn', 'too little');
        return cents.get(name);
      },
      order(state, name: string, { writes }) {
        writes.push(receipts, name);
        return ++state.orders;
      },
    },
    queries: { all: ({ cents, orders }) => [[...cents].sort(), orders] },
  });
  const { commands, queries } = await store.machine('bank', bank);
  // A key may be repeated only with the same input.
  const keyed = (input: unknown, { idempotencyKey: key }: { idempotencyKey?: string } = {}) =>
    key === undefined ? {} : { idempotencyKey: `${key}/${input}` };
  return {
    deposit: ({ id, value, options }) => commands.add([id, value], keyed([id, value], options)),
    withdraw: ({ id, value, options }) => commands.add([id, -value], keyed([id, -value], options)),
    order: ({ id, options }) => commands.order(id, keyed(id, options)),
    balance: () => queries.all(),
    end: () => queries.all(),
  };
}

const setUps: Record<Subject, (setting: Setting) => Actions | Promise<Actions>> = {
  keys,
  locks,
  queues,
  workflows,
  events,
  successors,
  machines,
};

async function outcomeOf(call: () => unknown): Promise<unknown> {
  try {
    return await call();
  } catch (error) {
    return { error: Object(error).code ?? String(error) };
  }
}

export async function interpret(module: StoreModule, program: Program): Promise<Line[]> {
  // A long session is renewed rarely, which makes the days pass quickly.
  const store = module.memoryStore({ logger: silentLogger, sessionTtlMs: 3_600_000 });
  const lines: Line[] = [];
  const timers = new Set<{ atMs: number; resolve(): void }>();
  const nowMs = () => store.now().getTime();
  const sleep = (durationMs: number) =>
    new Promise<void>((resolve) => timers.add({ atMs: nowMs() + durationMs, resolve }));
  const pass = async (durationMs: number): Promise<void> => {
    const untilMs = nowMs() + durationMs;
    // Short strides, while a handler may start that sleeps.
    for (let strideMs = 1; nowMs() < untilMs; strideMs *= 4) {
      const dueMs = Math.min(untilMs, nowMs() + strideMs, ...[...timers].map(({ atMs }) => atMs));
      await store.advance(Math.max(0, dueMs - nowMs()));
      for (const timer of timers) {
        if (timer.atMs > nowMs()) continue;
        timers.delete(timer);
        timer.resolve();
        strideMs = 1;
      }
    }
  };
  const effect = (what: string, fields: object) => void lines.push({ what, ...fields });
  const actions = await setUps[program.subject]({ module, store, program, effect, sleep });
  const last = { ...program.steps[0]!, action: 'wait', pauseMs: 1.5 * 86_400_000 };
  for (const step of [...program.steps, last, { ...last, action: 'end', pauseMs: 0 }]) {
    // The line comes first, since an effect may precede the call's result.
    const line = { what: step.action, id: step.id, outcome: undefined as unknown };
    lines.push(line);
    line.outcome = await outcomeOf(() => actions[step.action]?.(step));
    await pass(step.pauseMs);
  }
  await store.close();
  return JSON.parse(JSON.stringify(lines));
}
