/** The rows of queues, workflows and schedules, against BullMQ. */
import type * as Quorate from '../../src/store.ts';
import type { ItemRun, WorkflowRun } from '../../src/store.ts';
import {
  any,
  dayMs,
  each,
  exhaust,
  fresh,
  many,
  nothing,
  type OnRedis,
  page,
  plannedFailure,
  suite,
  type Untyped,
  value,
  withFresh,
} from './suite.ts';

const later = { delayMs: dayMs };
const daily = { cron: '0 3 * * *', timeZone: 'Europe/Berlin' };
const concurrency = 32;

/** It keeps as many completed jobs as a queue of Quorate does. */
const bullQueue = (name: string, { library, connection }: OnRedis): Untyped =>
  new (library('bullmq').Queue)(name, {
    connection,
    defaultJobOptions: { removeOnComplete: 10_000 },
  });
const addBulk = (queue: Untyped, options: object[]) =>
  queue.addBulk(options.map((opts) => ({ name: 'job', data: value, opts })));
const addLater = (queue: Untyped, jobId: string) =>
  queue.add('job', value, { jobId, delay: dayMs });

/** Its entries wait for a worker. */
export const backlog = suite({
  quorate: ({ store }) => ({ store, queue: store.queue('backlog') }),
  redis: (context) => bullQueue('backlog', context),
  fill: [
    (q, keys) => q.queue.pushMany(keys.map((id) => ({ id, value }))),
    (r, keys) =>
      addBulk(
        r,
        keys.map((jobId) => ({ jobId })),
      ),
  ],
  rows: {
    'Queue.get': [(q) => q.queue.get(any()), (r) => r.getJob(any())],
    'Queue.size': [(q) => q.queue.size(), (r) => r.count()],
    'Queue.counts': [(q) => q.queue.counts(), (r) => r.getJobCounts()],
    'Queue.list, a page': [
      (q) => exhaust(q.queue.list('waiting', { limit: page })),
      (r) => r.getWaiting(0, page - 1),
      page,
    ],
    'Queue.failed, none': [(q) => exhaust(q.queue.failed()), (r) => r.getFailed()],
    'Queue.outputSoFar, none': [(q) => q.queue.outputSoFar(any()), (r) => r.getJobLogs(any())],
    'Queue.pause + resume': [
      withFresh(
        (q) => q.queue.pause(),
        (q) => q.queue.resume(),
      ),
      withFresh(
        (r) => r.pause(),
        (r) => r.resume(),
      ),
    ],
    'Queue.push + discard': [
      withFresh(
        (q, id) => q.queue.push(value, { id }),
        (q, id) => q.queue.discard(id),
      ),
      withFresh(
        (r, jobId) => r.add('job', value, { jobId }),
        (r, id) => r.remove(id),
      ),
    ],
    'Queue.tenant, Tenant.get + counts': [
      (q) => Promise.all([q.queue.tenant('acme').get(), q.queue.tenant('acme').counts()]),
    ],
    'Tenant.pause + resume': [
      withFresh(
        (q, name) => q.queue.tenant(name).pause(),
        (q, name) => q.queue.tenant(name).resume(),
      ),
    ],
    'Tenant.set, twice': [
      withFresh(
        (q, name) => q.queue.tenant(name).set({ concurrency }),
        (q, name) => q.queue.tenant(name).set({ concurrency: null }),
      ),
    ],
    'Queue.push, Tenant.list + purge': [
      withFresh(
        (q, tenant) => q.queue.push(value, { tenant }),
        (q, name) => exhaust(q.queue.tenant(name).list('waiting')),
        (q, name) => q.queue.tenant(name).purge(),
      ),
    ],
    'Queue.push + reschedule + cancel': [
      withFresh(
        (q, id) => q.queue.push(value, { id, ...later }),
        (q, id) => q.queue.reschedule(id, later),
        (q, id) => q.queue.cancel(id),
      ),
      async (r) => {
        const job = await addLater(r, fresh());
        await job.changeDelay(dayMs);
        await job.remove();
      },
    ],
    'Queue.pushMany + purge, a page': [
      withFresh(
        (q) => q.queue.pushMany(many(() => ({ value, ...later }))),
        (q) => q.queue.purge('delayed'),
      ),
      withFresh(
        (r) =>
          addBulk(
            r,
            many(() => ({ delay: dayMs })),
          ),
        (r) => r.clean(0, 0, 'delayed'),
      ),
      page,
    ],
    'Queue.push, replacing': [
      (q) => q.queue.push(value, { id: any(), ifExists: 'replace' }),
      (r) => r.add('job', value, { delay: dayMs, deduplication: { id: any(), replace: true } }),
    ],
    'Queue.push': [(q) => q.queue.push(value), (r) => r.add('job', value)],
    'Queue.push, with a group and a priority': [
      (q) => q.queue.push(value, { group: any(), priority: 1 }),
      (r) => r.add('job', value, { priority: 1 }),
    ],
    'Queue.pushMany, a page': [
      (q) => q.queue.pushMany(many(() => ({ value }))),
      (r) =>
        addBulk(
          r,
          many(() => ({})),
        ),
      page,
    ],
    'Transaction.push, a page': [
      (q) => q.store.transaction((txn) => many(() => txn.push(q.queue, value))),
      (r) =>
        addBulk(
          r,
          many(() => ({})),
        ),
      page,
    ],
  },
});

const jobHandlers = {
  plain: nothing,
  progress: (run: ItemRun) => run.progress(1),
  output: (run: ItemRun) =>
    each(
      many(() => value),
      run.output.write,
    ),
  fail: () => Promise.reject(new Error(plannedFailure)),
};

/** Its entries are due tomorrow. A row lasts from a push until its result. */
export const jobs = suite({
  async quorate({ store, signal, entry }) {
    const { eventStream } = await entry<typeof Quorate>('store');
    const queue = store.queue<keyof typeof jobHandlers>('jobs', undefined, { attempts: 1 });
    void queue.work((kind, run) => jobHandlers[kind](run), { concurrency, signal });
    const run = async (kind: keyof typeof jobHandlers) => queue.result(await queue.push(kind));
    const batched = store.queue('batched');
    void batched.workBatch(nothing, { size: page, concurrency: 2, signal });
    return { queue, run, batched, eventStream };
  },
  async redis(context) {
    const { library, connection, signal } = context;
    const { QueueEvents, Worker } = library('bullmq');
    const [queue, events] = [bullQueue('jobs', context), new QueueEvents('jobs', { connection })];
    const handle = (job: Untyped) => (job.name === 'progress' ? job.updateProgress(1) : undefined);
    const worker = new Worker('jobs', async (job: Untyped) => handle(job), {
      connection,
      concurrency,
    });
    signal.addEventListener('abort', () => Promise.all([worker.close(), events.close()]));
    await events.waitUntilReady();
    queue.setMaxListeners(0);
    return {
      queue,
      run: async (name: string) => (await queue.add(name, null)).waitUntilFinished(events),
    };
  },
  fill: [
    (q, keys) => q.queue.pushMany(keys.map((id) => ({ id, value: 'plain', ...later }))),
    (r, keys) =>
      addBulk(
        r.queue,
        keys.map((jobId) => ({ jobId, delay: dayMs })),
      ),
  ],
  rows: {
    'Queue.push + work + result': [(q) => q.run('plain'), (r) => r.run('plain')],
    'Queue.pushMany + workBatch, a page': [
      async ({ batched }) =>
        batched.result((await batched.pushMany(many(() => ({ value })))).at(-1)!),
      undefined,
      page,
    ],
    'ItemRun.progress': [(q) => q.run('progress'), (r) => r.run('progress')],
    'Output.write, a page': [(q) => q.run('output'), undefined, page],
    'Queue.output, a page': [
      async (q) => exhaust(q.queue.output(await q.queue.push('output'))),
      undefined,
      page,
    ],
    'eventStream, a page of output': [
      async (q) =>
        (await q.eventStream(q.queue.output(await q.queue.push('output')), { headers: {} })).text(),
      undefined,
      page,
    ],
    'Queue.retry, of a job that fails twice': [
      withFresh(
        (q, id) => q.queue.push('fail', { id }),
        (q, id) => q.queue.result(id).catch(() => q.queue.retry(id)),
        (q, id) => q.queue.result(id).catch(() => q.queue.discard(id)),
      ),
    ],
  },
});

const stepNames = ['reserve', 'charge', 'ship'];
const flows = {
  async step(run: WorkflowRun) {
    for (const name of stepNames) await run.step(name, () => value);
  },
  sleep: (run: WorkflowRun) => run.sleep('pause', 1),
  sleepUntil: (run: WorkflowRun) => run.sleepUntil('pause', 0),
  waitFor: (run: WorkflowRun) => run.waitFor('event'),
  race: (run: WorkflowRun) =>
    run.race('race', { step: () => run.step('step', nothing), event: () => run.waitFor('event') }),
  map: (run: WorkflowRun) => run.map('map', many(nothing), () => run.step('step', () => value)),
  patched: (run: WorkflowRun) => run.patched('patch'),
  continueAsNew: (run: WorkflowRun) => run.continueAsNew('patched'),
};
type Flow = keyof typeof flows | 'invoke';

/** A row lasts from a run's start until its result. `npm run bench -- store` compares steps with DBOS. */
export const workflows = suite({
  quorate({ store, signal }) {
    const flow = store.workflow<Flow>('flows');
    void flow.work(
      (kind, run): Promise<unknown> =>
        kind === 'invoke' ? run.invoke('child', flow, 'patched') : flows[kind](run),
      { concurrency, signal },
    );
    return { store, flow, run: async (kind: Flow) => flow.result(await flow.push(kind)) };
  },
  rows: {
    'WorkflowRun.step, three': [(q) => q.run('step'), undefined, stepNames.length],
    'WorkflowRun.map, a page': [(q) => q.run('map'), undefined, page],
    ...Object.fromEntries(
      (['sleep', 'sleepUntil', 'race', 'patched', 'continueAsNew', 'invoke'] as const).map(
        (kind) => [
          `WorkflowRun.${kind}`,
          [(q: { run(kind: Flow): unknown }) => q.run(kind)] as const,
        ],
      ),
    ),
    'WorkflowRun.waitFor, Queue.send': [
      withFresh(
        (q, id) => q.flow.push('waitFor', { id }),
        (q, id) => q.flow.send(id, 'event', 1),
        (q, id) => q.flow.result(id),
      ),
    ],
    'Workflow.sendOrStart': [
      withFresh(
        (q, id) => q.flow.sendOrStart(id, 'event', 1, { start: 'waitFor' }),
        (q, id) => q.flow.result(id),
      ),
    ],
    'Transaction.push + send': [
      withFresh(
        (q, id) =>
          q.store.transaction((txn) => {
            txn.push(q.flow, 'waitFor', { id });
            txn.send(q.flow, id, 'event', 1);
          }),
        (q, id) => q.flow.result(id),
      ),
    ],
  },
});

const upsert = (queue: Untyped, id: string) =>
  queue.upsertJobScheduler(id, { pattern: daily.cron, tz: daily.timeZone }, { data: value });

export const schedules = suite({
  quorate: ({ store }) => ({
    store,
    schedules: store.queue('due').schedules,
  }),
  redis: (context) => bullQueue('due', context),
  // A cron expression for each would take BullMQ minutes.
  fill: [
    (q, keys) => each(keys, (id) => q.schedules.put(id, value, { everyMs: dayMs })),
    (r, keys) => each(keys, (id) => r.upsertJobScheduler(id, { every: dayMs }, { data: value })),
  ],
  rows: {
    'Schedules.get': [(q) => q.schedules.get(any()), (r) => r.getJobScheduler(any())],
    'Schedules.list, a page': [
      (q) => exhaust(q.schedules.list({ limit: page })),
      (r) => r.getJobSchedulers(0, page - 1),
      page,
    ],
    'Schedules.pause + resume': [
      withFresh(
        (q) => q.schedules.pause(any()),
        (q) => q.schedules.resume(any()),
      ),
    ],
    'Schedules.put + delete': [
      withFresh(
        (q, id) => q.schedules.put(id, value, daily),
        (q, id) => q.schedules.delete(id),
      ),
      withFresh(upsert, (r, id) => r.removeJobScheduler(id)),
    ],
    'Store.schedule + deleteSchedule, Schedule.stop': [
      withFresh(
        (q, name) => q.store.schedule(name, daily.cron, nothing).stop(),
        (q, name) => q.store.deleteSchedule(name),
      ),
    ],
    'Store.outbox, Outbox.row + wake + stop': [
      async (q) => {
        const relaying = Promise.withResolvers<void>();
        const read = () => {
          relaying.resolve();
          return [];
        };
        const outbox = q.store.outbox(fresh(), { read, remove: nothing });
        await outbox.row(q.store.queue('due'), value);
        outbox.wake();
        // An earlier stop would leave its election to the background, and the cost to the next row.
        await relaying.promise;
        await outbox.stop();
      },
    ],
    'Store.runSchedule': [(q) => q.store.runSchedule('nightly')],
  },
});
