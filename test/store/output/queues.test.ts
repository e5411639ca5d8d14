/** The output of a queue's handler: what readers get, and when it is voided. */
import { expect, expectTypeOf, it } from 'vitest';
import { bytes, json, memoryStore, type Output, text } from '../../../src/store.ts';
import { featuresBefore } from '../../compat/features.ts';
import { outputRig, Page } from '../support/output-rig.ts';
import { failing, forever, losingReply, numbers, rejects, rig } from '../support/rig.ts';

it('streams chunks to another instance, and ends with the item', async () => {
  const t = await outputRig();
  void t.queue.work(async (_, { output }) => {
    for (const word of ['a', 'b']) await output.write(word);
    await t.sleep(100);
    void output.write({ c: 1 });
  });
  await t.pass(0);
  expect(t.live.log).toEqual(['a', 'b']);
  const { chunks, cursor, state } = await t.remote.outputSoFar('a');
  expect([chunks, state]).toEqual([t.live.events, undefined]);
  await t.pass(100);
  expect(t.live.log).toEqual(['a', 'b', { c: 1 }, 'end completed']);
  expect(t.live.isDone).toBe(true);
  expect((await t.read(cursor)).log).toEqual([{ c: 1 }, 'end completed']);
  for (const [at, event] of t.live.events.entries()) {
    expect(event.cursor).toMatch(/^[0-9a-z.-]+$/);
    expect(await t.read(event.cursor)).toMatchObject({
      log: t.live.log.slice(at + 1),
      isDone: true,
    });
    expect(await t.remote.output('a', { after: event.cursor }).hasMore()).toBe(at < 3);
  }
  expect((await t.remote.outputSoFar('a')).state).toBe('completed');
  expect(t.logged()).toEqual([]);
});

it.each(['throws', 'postpones', 'times out', 'crashes', 'shuts down'])(
  'voids an attempt that %s, also before the next one starts',
  async (how) => {
    const t = await outputRig({ visibilityMs: 5_000, retryMs: 10 });
    let late!: Output;
    void t.queue.work(async (_, run) => {
      late = run.output;
      await run.output.write('old');
      await t.sleep(10);
      await t.remote.pause();
      if (how === 'throws') throw new Error('bad');
      return how === 'postpones' ? run.postpone(10) : forever();
    });
    await t.pass(20);
    if (how === 'crashes') t.cluster.crash(t.store);
    if (how === 'shuts down') void t.store.close({ graceMs: 10 });
    await t.pass(6_000);
    expect(t.live.log).toEqual(['old', 'reset handler']);
    expect(t.stored()).toEqual(['#output/q/a']);
    await expect(late.write('late')).rejects.toThrow();
    void t.remote.work((_, { output }) => output.write('new'));
    await t.remote.resume();
    await t.pass(100);
    expect(t.live.log).toEqual(['old', 'reset handler', 'new', 'end completed']);
    expect((await t.read()).log).toEqual(['new', 'end completed']);
    expect((await t.read(t.live.events[0]!.cursor)).log).toEqual(t.live.log.slice(1));
  },
);

it('keeps the last text of a failed item, until retry() opens the output again', async () => {
  const t = await outputRig({ attempts: 1 });
  let runs = 0;
  void t.queue.work((_, { output }) => {
    for (const at of [1, 2]) void output.write(`${runs}.${at}`);
    if (runs++ === 0) throw new Error('bad');
  });
  await t.pass(0);
  expect(t.live.log).toEqual(['0.1', '0.2', 'end failed']);
  expect(await t.read(t.live.cursor)).toMatchObject({ log: [], isDone: true });
  await t.remote.retry('a');
  await t.pass(0);
  expect((await t.read(t.live.cursor)).log).toEqual([
    'reset handler',
    '1.1',
    '1.2',
    'end completed',
  ]);
});

it('ends with a cancellation, and takes no later chunk', async () => {
  const t = await outputRig();
  void t.queue.work(async (_, { output }) => {
    for (;;) {
      await output.write('a').catch((error) => t.seen.push(error.code));
      if (t.seen.length > 0) return;
      await t.sleep(10);
    }
  });
  await t.pass(15);
  await t.remote.cancel('a');
  await t.pass(100);
  expect((await t.read()).log).toEqual(['a', 'a', 'end cancelled']);
  expect([t.live.log, t.seen]).toEqual([['a', 'a', 'end cancelled'], ['item-cancelled']]);
});

it("resets run.output at each start, and keeps the chunks of a queue's recorded steps", async () => {
  const t = await outputRig();
  void t.queue.work(async (_, run) => {
    await run.step('s', ({ output }) => output.write('step'));
    for (const word of ['one', 'two']) void run.output.write(word);
    await run.sleep('nap', 100);
    await run.output.write('three');
  });
  await t.pass(99);
  expect(t.live.log).toEqual(['step', 'one', 'two']);
  await t.pass(10);
  expect(t.live.log.slice(3)).toEqual(['reset handler', 'one', 'two', 'three', 'end completed']);
});

it('fails a step that uses run.output, whose chunks a replay would lose', async () => {
  const t = await outputRig({ attempts: 1 });
  void t.queue.work((_, run) => run.step('s', () => run.output.write('a')));
  await t.pass(0);
  expect((await t.remote.get('a'))!.error).toContain("use the step's own output");
});

it('does not complete a handler that was suspended while it still wrote', async () => {
  const t = await outputRig();
  void t.queue.work(async (_, run) => {
    void run.waitFor('stop');
    for (const word of ['a', 'b', 'c']) {
      void run.output.write(word);
      await t.sleep(100);
    }
  });
  await t.pass(10_000);
  expect([t.live.values, t.live.log.at(-1)]).toEqual([['a', 'b', 'c'], 'end completed']);
});

it("replaces the text with its successor's, or with that of a later item with the id", async () => {
  const t = await outputRig();
  void t.queue.work(async (value, { output }) => {
    if (value !== 2) await output.write(value);
    await t.sleep(10);
  });
  await t.pass(5);
  await t.queue.push(1, { id: 'a', ifExists: 'replace' });
  await t.pass(100);
  expect(t.live.log).toEqual([0, 'reset all', 1, 'end completed']);
  await t.queue.push(2, { id: 'a', ifExists: 'replace' });
  await t.pass(100);
  expect((await t.read(t.live.cursor)).log).toEqual(['reset all', 'end completed']);
});

it('counts writing as progress', async () => {
  const t = await outputRig({ visibilityMs: 100 });
  void t.queue.work(async (_, { output }) => {
    for (const at of numbers(20)) await output.write(at).then(() => t.sleep(60));
  });
  await t.pass(2_000);
  expect(t.live.log).toEqual([...numbers(20), 'end completed']);
});

it('stores each chunk once, and completes only afterwards, if replies are lost', async () => {
  const t = await outputRig();
  t.inject('output-append', losingReply, 2);
  // The caller times out, and repeats the append as a new call.
  t.inject(
    'output-append',
    (send) =>
      send()
        .then(() => t.sleep(20_000))
        .then(failing('connection-lost', true)),
    2,
  );
  void t.queue.work((_, { output }) => {
    for (const at of numbers(3)) void output.write(at);
  });
  await t.pass(100_000);
  expect(t.live.log).toEqual([0, 1, 2, 'end completed']);
});

it.each(['no-space', 'access-denied'] as const)(
  'fails the attempt whose buffered chunk is refused with %s',
  async (code) => {
    const t = await outputRig({ attempts: 1 });
    void t.queue.work(async (_, { output }) => {
      await output.write('a');
      await t.sleep(10);
      t.inject('output-append', failing(code));
      await output.write('b');
    });
    await t.pass(100);
    expect(t.live.log).toEqual(['a', 'end failed']);
    expect((await t.remote.get('a'))!.code).toBe(code);
  },
);

it('writes in a full store', async () => {
  const t = await outputRig();
  t.cluster.setFull(true);
  void t.queue.work((_, { output }) => output.write('a'));
  await t.pass(0);
  expect(t.live.log).toEqual(['a', 'end completed']);
});

it('takes 16 MiB, and rejects the write that passes them', async () => {
  const t = rig('native', { attempts: 1, output: bytes });
  await t.queue.push(0, { id: 'a' });
  void t.queue.work(async (_, { output }) => {
    for (const _ of numbers(16)) await output.write(new Uint8Array(2 ** 20));
    t.seen.push(await rejects(output.write(Uint8Array.of(1)), 'output-too-large', '"a"'));
  });
  await t.pass(0);
  const { chunks, state } = await t.queue.outputSoFar('a');
  expect([chunks.length, state, t.seen.length]).toEqual([16, 'failed', 1]);
});

it('waits only once the buffer is full, until the outage or the attempt ends', async () => {
  const t = await outputRig({ visibilityMs: 1_000, output: text });
  let written = 0;
  void t.queue.work(async (_, { output }) => {
    t.cluster.setConnected(t.store, false);
    try {
      for (; ; written++) await output.write('x'.repeat(1_016));
    } catch (error) {
      t.seen.push(Object(error).code);
    }
  });
  await t.pass(999);
  expect([written, t.seen]).toEqual([256, []]);
  await t.pass(10);
  expect(t.seen).toEqual(['timeout']);
});

it('bounds what a handler buffers that never awaits its writes', async () => {
  const t = await outputRig({ output: bytes });
  void t.queue.work(async (_, { output }) => {
    t.cluster.setConnected(t.store, false);
    const writes = numbers(32).map(() => output.write(new Uint8Array(2 ** 20)));
    void output.write(new Uint8Array(1));
    t.cluster.setConnected(t.store, true);
    t.seen.push(await rejects(writes[31]!, 'output-too-large'));
  });
  await t.pass(500);
  expect([t.seen.length, t.live.values]).toEqual([1, []]);
});

it('fails the attempt with a chunk that exceeds a request', async () => {
  const t = await outputRig({ attempts: 1, output: bytes });
  void t.queue.work((_, { output }) => void output.write(new Uint8Array(7 * 2 ** 20)));
  await t.pass(0);
  expect((await t.remote.get('a'))!.code).toBe('request-too-large');
});

const slowBytes = { ...bytes, encode: async (value: Uint8Array) => value };
it.each([bytes, slowBytes])(
  'goes on after a caught chunk that exceeds a request',
  async (output) => {
    const t = rig('native', { attempts: 1, output });
    await t.queue.push(0, { id: 'a' });
    const sizes = [1, 200_000, 6 * 2 ** 20 - 4096];
    void t.queue.work(async (_, { output }) => {
      for (const mebibytes of [7, 40])
        await rejects(output.write(new Uint8Array(mebibytes * 2 ** 20)), 'request-too-large');
      for (const size of sizes) void output.write(new Uint8Array(size));
    });
    await t.pass(0);
    const { chunks, state } = await t.queue.outputSoFar('a');
    expect([chunks.map(({ value }) => Object(value).length), state]).toEqual([sizes, 'completed']);
  },
);

it('sends a first chunk at once, and the later ones of all jobs together', async () => {
  const t = rig();
  Object.assign(t.store.core.client.backend, { hasManualClock: false });
  await t.queue.pushMany(numbers(10).map((value) => ({ value, id: `${value}` })));
  void t.queue.work(
    async (value, { output }) => {
      await t.sleep(1 + Number(value));
      for (const at of numbers(100)) await output.write(at).then(() => t.sleep(10));
    },
    { concurrency: 10 },
  );
  const page = new Page();
  void page.follow(t.remote, '9');
  await t.pass(10);
  expect(page.log).toEqual([0]);
  await t.pass(500);
  expect(page.log.length).toBeGreaterThan(43);
  expect(t.sent('output-append')).toBeLessThan(10 + 10);
});

it('keeps the order of writes with an asynchronous format, and rejects an invalid chunk alone', async () => {
  const { encode, decode } = json<number>();
  const t = await outputRig({
    output: {
      decode,
      async encode(value: number) {
        await t.sleep(10 - value);
        return encode(value === 1 ? Number.NaN : value);
      },
    },
  });
  void t.queue.work((_, { output }) => {
    for (const at of numbers(4)) output.write(at).catch((error) => t.seen.push(error.code));
  });
  await t.pass(100);
  expect([t.live.log, t.seen]).toEqual([[0, 2, 3, 'end completed'], ['unsupported-value']]);
});

it.each([
  ['at once', text],
  ['later', { ...text, encode: async (value: string) => text.encode(value) }],
])('fails an attempt whose format rejects an unawaited write %s', async (_, output) => {
  const t = rig('native', { output, attempts: 1 });
  for (const count of [1, 3]) await t.queue.push(count, { id: `${count}` });
  void t.queue.work((count, run) => {
    for (const part of [undefined, 'a', 'b'].slice(0, Number(count))) void run.output.write(part);
  });
  await t.pass(100);
  for (const id of ['1', '3'])
    expect((await t.queue.get(id))!.error).toContain('expected a string');
});

it.each([text, json<string>()])('carries empty text, and half a character', async (output) => {
  const t = rig('native', { output });
  await t.queue.push(0, { id: 'a' });
  void t.queue.work(async (_, run) => {
    for (const part of ['', '\ufeffa\ud83d', '\ude00']) await run.output.write(part);
    await rejects(run.output.write(undefined), 'unsupported-value');
  });
  await t.pass(0);
  const { chunks, state } = await t.queue.outputSoFar('a');
  expect([chunks.map(({ value }) => value).join(''), state]).toEqual(['\ufeffa😀', 'completed']);
});

it('copies a chunk at once, and gives its bytes to a reader that knows no format', async () => {
  const t = rig('native', { output: bytes });
  await t.queue.push(0, { id: 'a' });
  void t.queue.work((_, { output }) => {
    const reused = Uint8Array.of(0);
    for (; reused[0]! < 2; reused[0]!++) void output.write(reused);
  });
  await t.pass(0);
  const { chunks } = await t.other.queue('q', bytes, { output: bytes }).outputSoFar('a');
  expect(chunks.map(({ value }) => [...value])).toEqual([[0], [1]]);
  await rejects(t.remote.outputSoFar('a'), 'invalid-input', 'q/a');
});

it('logs a write that comes after its handler has returned', async () => {
  const t = await outputRig();
  void t.queue.work((_, { output }) => void t.sleep(10).then(() => void output.write('late')));
  await t.pass(100);
  expect(t.live.log).toEqual(['end completed']);
  expect(t.logged()).toMatchObject([{ id: 'a', writer: 'handler' }]);
  expect(t.stored()).toEqual([]);
});

it.each(['plain etcd', 'the previous level'])('fails clearly on %s', async (where) => {
  const t = rig(where === 'plain etcd' ? 'optimistic' : 'native', { attempts: 1 });
  t.cluster.memory.features = featuresBefore('release-0.9');
  const id = await t.queue.push(0);
  void t.queue.work((_, { output }) => output.write('a'));
  await t.pass(2_000);
  expect((await t.queue.failed().next()).value!.error).toContain("a job's output");
  await rejects(t.remote.output(id).next(), 'native-store-required', "a job's output");
  await rejects(t.remote.outputSoFar(id), 'native-store-required');
  await rejects(t.other.queue('k', json(), { keepOutput: {} }).push(0), 'native-store-required');
});

it('takes pushes on plain etcd despite a format for its output', async () => {
  const t = rig('optimistic', { output: text });
  await t.queue.push(0);
  expect(await t.queue.size()).toBe(1);
});

it('types chunks by their format', async () => {
  await using store = memoryStore();
  const flow = store.workflow('w', json<number>(), { output: json<string>() });
  void flow.work((_, run) =>
    run.step('s', ({ output }) => {
      expectTypeOf(output.write).parameter(0).toEqualTypeOf<string>();
      expectTypeOf(run.output).toBeNever();
      return output.write(typeof run.output);
    }),
  );
  await flow.result(await flow.push(1, { id: 'a' }));
  const { chunks } = await flow.outputSoFar('a');
  expectTypeOf(chunks[0]!.value).toEqualTypeOf<string>();
  expect(chunks).toMatchObject([{ writer: 's/0', value: 'undefined' }]);
});
