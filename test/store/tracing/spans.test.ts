/** The store's spans, as the OpenTelemetry SDK exports them. */
import { context, propagation, SpanKind, SpanStatusCode, trace } from '@opentelemetry/api';
import {
  InMemorySpanExporter,
  NodeTracerProvider,
  SimpleSpanProcessor,
} from '@opentelemetry/sdk-trace-node';
import { expect, it, onTestFinished } from 'vitest';
import { memoryStore } from '../../../src/store.ts';
import { captureWarnings } from '../../member/warnings.ts';

function setUp(registration: Parameters<NodeTracerProvider['register']>[0] = {}) {
  const exporter = new InMemorySpanExporter();
  new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register(
    registration,
  );
  const store = memoryStore({ startAt: new Date('2027-01-01T00:00:30Z') });
  const other = store.another();
  onTestFinished(async () => {
    await other.close();
    await store.close();
    for (const api of [trace, context, propagation]) api.disable();
  });
  const spans = (name: string) => exporter.getFinishedSpans().filter((span) => span.name === name);
  const ids = (name: string) => spans(name).map((span) => span.spanContext().spanId);
  const parents = (name: string) => spans(name).map((span) => span.parentSpanContext?.spanId);
  return { store, other, spans, ids, parents };
}

it.each([{}, { contextManager: null, propagator: null }])(
  'links handler spans to push spans when the SDK is registered with %o',
  async (registration) => {
    const { store, other, spans, ids, parents } = setUp(registration);
    await store.queue('a').push(1);
    await store.queue('a').pushMany([{ value: 2 }]);
    void other.queue('a').work((value, { writes }) => writes.push(other.queue('b'), value));
    void store.queue('b').work(() => {});
    await store.advance(100);
    expect(spans('send a').map(({ kind }) => kind)).toEqual([SpanKind.PRODUCER, SpanKind.PRODUCER]);
    expect(spans('process a')[0]!.kind).toBe(SpanKind.CONSUMER);
    expect(spans('process a').map(({ links }) => links[0]?.context.spanId)).toEqual(ids('send a'));
    expect(parents('process a')).toEqual(ids('send a'));
    expect(parents('process b')).toEqual(ids('process a'));
  },
);

it('keeps one trace and its baggage through a sleep and a retry', async () => {
  const { store, other, spans, ids, parents } = setUp();
  const baggage = propagation.createBaggage({ tenant: { value: 'a&b' } });
  const id = await context.with(propagation.setBaggage(context.active(), baggage), () =>
    store.queue('a').push(1),
  );
  void other.queue('a').work(async (_, run) => {
    await run.step('charge', () => 1);
    await run.sleep('pause', 1_000);
    if (run.attempt === 1) throw new Error('declined');
    return propagation.getActiveBaggage()?.getEntry('tenant')?.value;
  });
  await store.advance(5_000);
  expect(await store.queue('a').result(id)).toBe('a&b');
  const { UNSET, ERROR } = SpanStatusCode;
  expect(spans('process a').map(({ status }) => status.code)).toEqual([UNSET, ERROR, UNSET]);
  expect(new Set(parents('process a'))).toEqual(new Set(ids('send a')));
  expect(parents('step charge')).toEqual([ids('process a')[0]]);
});

it('starts a trace for each scheduled run, and traces lock waits', async () => {
  const { store, other, spans, ids, parents } = setUp();
  trace
    .getTracer('test')
    .startActiveSpan('startup', () =>
      store.schedule(
        'report',
        '* * * * *',
        () => store.lock('l', () => other.lock('l', () => {}, { waitMs: 0 })),
        { attempts: 1 },
      ),
    );
  await store.advance(40_000);
  expect(parents('schedule report')).toEqual([undefined]);
  expect(parents('lock wait')[0]).toBe(ids('schedule report')[0]);
  expect(spans('lock wait').map(({ attributes }) => attributes['error.type'])).toEqual([
    undefined,
    'lock-taken',
  ]);
});

it('sets the documented attributes, and records errors', async () => {
  const { store, spans } = setUp();
  await store.queue('a').push(1, { id: 'i' });
  void store
    .queue('a')
    .work((_, run) => run.step('s', () => Promise.reject(new RangeError('bad'))));
  store.schedule('job', '* * * * * *', () => store.lock('l', () => Promise.reject('text')));
  await store.advance(1_000);
  const messaging = (operation: string) => ({
    'messaging.system': 'quorate',
    'messaging.operation.name': operation,
    'messaging.operation.type': operation,
    'messaging.destination.name': 'a',
  });
  expect(
    ['send a', 'process a', 'step s', 'schedule job', 'lock wait'].map(
      (name) => spans(name)[0]!.attributes,
    ),
  ).toEqual([
    messaging('send'),
    {
      ...messaging('process'),
      'messaging.message.id': 'i',
      'quorate.attempt': 1,
      'error.type': 'RangeError',
    },
    { 'quorate.step.name': 's', 'quorate.step.occurrence': 0, 'error.type': 'RangeError' },
    {
      'quorate.schedule.name': 'job',
      'quorate.schedule.time': '2027-01-01T00:00:31.000Z',
      'quorate.attempt': 1,
      'error.type': '_OTHER',
    },
    { 'quorate.lock.key': 'quorate/lock/l' },
  ]);
  expect(spans('step s')[0]).toMatchObject({
    status: { message: 'bad' },
    events: [{ name: 'exception' }],
    instrumentationScope: { name: 'quorate' },
  });
});

it("does not propagate baggage over the size limit, and gives a handler's span no link if its push was outside any trace", async () => {
  const { store, spans, ids, parents } = setUp();
  const queue = store.queue('a');
  const baggage = propagation.createBaggage({ large: { value: 'x'.repeat(1_024) } });
  const id = await context.with(propagation.setBaggage(context.active(), baggage), () =>
    queue.push(1),
  );
  await store.transaction((txn) => txn.push(queue, 2));
  void queue.work(() => propagation.getActiveBaggage() === undefined);
  await store.advance(0);
  expect(await queue.result(id)).toBe(true);
  expect([parents('process a'), spans('process a')[1]!.links]).toEqual([
    [ids('send a')[0], undefined],
    [],
  ]);
});

it('passes the SDK a non-recording parent span that supports calls such as addEvent()', async () => {
  const { store } = setUp({ propagator: null });
  const tracer = trace.getTracer('quorate');
  const startSpan = tracer.startSpan.bind(tracer);
  const recording: unknown[] = [];
  tracer.startSpan = (name, options, parent) => {
    if (name === 'process a')
      recording.push(trace.getSpan(parent!)!.addEvent('child').isRecording());
    return startSpan(name, options, parent);
  };
  await store.queue('a').push(1);
  void store.queue('a').work(() => {});
  await store.advance(100);
  expect(recording).toEqual([false]);
});

it.each(['startSpan', 'end'])('runs items although the SDK throws in %s', async (method) => {
  const { store } = setUp();
  const warnings = captureWarnings();
  const tracer = trace.getTracer('quorate');
  const startSpan = tracer.startSpan.bind(tracer);
  const fail = (): never => {
    throw new Error('the span processor is broken');
  };
  tracer.startSpan =
    method === 'end' ? (...args) => Object.assign(startSpan(...args), { end: fail }) : fail;
  const id = await store.queue('a').push(1);
  void store.queue('a').work((_, run) => run.step('only', () => 'done'));
  await store.advance(100);
  expect(await store.queue('a').get(id)).toMatchObject({ state: 'completed', attempts: 1 });
  expect(warnings).toEqual([expect.stringContaining('the span processor is broken')]);
});

it.each(['active', 'with'])(
  'runs items although the context manager throws in %s',
  async (method) => {
    const { store } = setUp();
    captureWarnings();
    const manager = Reflect.get(globalThis, Symbol.for('opentelemetry.js.api.1')).context;
    manager[method] = (): never => {
      throw new Error('the context manager is broken');
    };
    const id = await store.queue('a').push(1);
    void store.queue('a').work((_, run) => run.step('only', () => 'done'));
    await store.advance(100);
    expect(await store.queue('a').get(id)).toMatchObject({ state: 'completed', attempts: 1 });
  },
);

it('pushes and runs items although spans have no span context', async () => {
  const { store } = setUp();
  captureWarnings();
  const { propagation: propagator } = Reflect.get(globalThis, Symbol.for('opentelemetry.js.api.1'));
  const broken = trace.setSpan(context.active(), {} as never);
  const ids = [await store.queue('a').push(1)];
  ids.push(await context.with(broken, () => store.queue('a').push(2)));
  propagator.extract = () => broken;
  void store.queue('a').work(() => {});
  await store.advance(100);
  for (const id of ids)
    expect(await store.queue('a').get(id)).toMatchObject({ state: 'completed' });
});
