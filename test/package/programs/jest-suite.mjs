/** Runs under Jest in a user's project, as an ES module and converted to CommonJS. */
import { deepEqual, equal, rejects } from 'node:assert';
import { mkdtempSync } from 'node:fs';
import { machine, openMember, QuorateError } from 'quorate';
import { memoryStore, openStore, QuorateError as StoreError } from 'quorate/store';
import { simulateStore } from 'quorate/testing';

const test = Reflect.get(globalThis, 'test');
const options = () => ({ name: 'a', dataDir: `${mkdtempSync('data-')}/a`, listen: '127.0.0.1:0' });

test('entry points share their classes', () => equal(QuorateError, StoreError));

test('a store in memory works', async () => {
  const store = memoryStore();
  equal(await store.counter('visits').add(1), 1);
  await store.close();
});

test('a store in memory works under fake timers', async () => {
  const fake = Reflect.get(import.meta, 'jest');
  fake.useFakeTimers();
  try {
    const store = memoryStore();
    const queue = store.queue('mail');
    void queue.work(() => 'sent');
    const id = await queue.push('hello', { delayMs: 60_000 });
    await store.advance(60_000);
    equal(await queue.result(id), 'sent');
    await store.close();
  } finally {
    fake.useRealTimers();
  }
});

test('a simulation finds a repeated charge, on virtual time', async () => {
  /** @type {number[]} */
  const charges = [];
  const simulation = simulateStore({
    calls: 1,
    beforeRun: () => charges.splice(0),
    start: (_, { outside }) => outside(charges),
    async workload({ app }) {
      await new Promise((resolve) => setTimeout(resolve, 3_600_000));
      // On a crashed instance, this throws, which Jest must not see.
      void Promise.resolve().then(() => app.push(Date.now()).toFixed());
    },
    check: () => charges.length < 2,
  });
  await rejects(simulation, /crash after outside: push/);
});

test('a store on disk opens and reopens', async () => {
  const same = options();
  for (const expected of [1, 2]) {
    const store = await openStore(same);
    equal(await store.counter('visits').add(1), expected);
    await store.close();
  }
});

test('a command accepts values from outside the sandbox', async () => {
  const echo = machine({
    state: {},
    commands: { echo: (_, /** @type {unknown} */ value) => value },
    queries: {},
  });
  const value = { at: new Date(0), map: new Map([[1, new Set([2])]]), bytes: Uint8Array.of(1) };
  const member = await openMember(options());
  try {
    const group = await member.group('echo', echo);
    deepEqual(await group.commands.echo(structuredClone(value)), value);
  } finally {
    await member.close();
  }
});
