/** `Date` and `Math.random()` are deterministic while a group's command runs. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { allFeatures, type Features } from '../../src/base/features.ts';
import { Engine } from '../../src/engine/engine.ts';
import { type AnyDefinition, type MachineContext, machine, testCluster } from '../../src/index.ts';
import { encodeEntry } from '../../src/machine/command-wire.ts';
import { silentLogger } from '../../src/ports/logger.ts';
import { featuresBefore } from '../compat/features.ts';

const timeMs = 1_000_000;
const SavedDate = Date;

/** Runs `body` as the command of an entry, on a new replica. */
function applied<Value>(
  body: (context: MachineContext) => Value,
  { index = 1, features = allFeatures }: { index?: number; features?: Features } = {},
): Value {
  let value!: Value;
  const typed = machine({
    state: {},
    commands: {
      run: (_, __: undefined, context) => {
        value = body(context);
      },
    },
  }).create();
  typed.apply(typed.encode('run', undefined) as Uint8Array, { index, term: 1, timeMs, features });
  return value;
}

test.each<[string, () => unknown]>([
  ['Date.now()', () => Date.now()],
  ['new Date()', () => Date.parse(new Date().toISOString())],
  ['Date()', () => Date.parse(Date())],
  ['Temporal.Now.instant()', () => Temporal.Now.instant().epochMilliseconds],
  ['a zoned time', () => Temporal.Now.zonedDateTimeISO('Asia/Tokyo').epochMilliseconds],
  ['a plain time', () => Date.parse(`${Temporal.Now.plainDateTimeISO('+09:00').toString()}+09:00`)],
  [
    'a plain date and time',
    () =>
      Date.parse(
        [Temporal.Now.plainDateISO('UTC'), 'T', Temporal.Now.plainTimeISO('UTC'), 'Z'].join(''),
      ),
  ],
  ['a saved Date', () => SavedDate.now()],
  ['a subclass', () => new (class extends Date {})().getTime()],
])("%s gives the entry's time", (_, read) => {
  expect(applied(read)).toBe(timeMs);
});

test('dates work as usual', () => {
  const before = new Date(5);
  const checks = applied(() => [
    new Date(5).getTime() === 5,
    Date.UTC(1970, 0, 1) === 0,
    before instanceof Date,
    before.constructor === Date,
    new Date() instanceof SavedDate,
  ]);
  expect(checks).toEqual(Array(5).fill(true));
});

test("Math.random() depends only on the entry, and leaves the context's numbers alone", () => {
  const draw = ({ random }: MachineContext) => [Math.random(), Math.random(), random.fraction()];
  const numbers = applied(draw);
  expect(applied(draw)).toEqual(numbers);
  expect(new Set([...numbers, ...applied(draw, { index: 2 })]).size).toBe(6);
  expect(applied(({ random }) => random.fraction())).toBe(numbers[2]);
});

test('the real ones are back after a command throws, also in what it has kept', () => {
  const globals = () => [Date, Date.now, Date.prototype.constructor, Temporal.Now, Math.random];
  const before = globals();
  let kept!: [DateConstructor, () => number, () => number];
  applied(() => {
    kept = [Date, Date.now, Math.random];
    throw new Error('bad');
  });
  for (const [at, each] of globals().entries()) expect(each).toBe(before[at]);
  const [KeptDate, now, random] = kept;
  expect(Math.min(new KeptDate().getTime(), KeptDate.now(), now())).toBeGreaterThan(timeMs);
  expect(random()).not.toBe(random());
});

test("it works under the simulator's trap, and leaves none of that behind", () => {
  const { now } = Date;
  const trapped = new Proxy(Date, {
    get: (target, name) => (name === 'now' ? () => -1 : Reflect.get(target, name)),
  });
  vi.stubGlobal('Date', trapped);
  try {
    expect(applied(() => Date.now())).toBe(timeMs);
  } finally {
    vi.unstubAllGlobals();
  }
  expect(Date.now).toBe(now);
});

test('an entry from before the level reads the real ones', () => {
  const features = featuresBefore('release-0.10');
  expect(applied(() => Date.now(), { features })).toBeGreaterThan(timeMs);
});

test('a migration is deterministic too', () => {
  const from = machine({ state: { at: 0 }, commands: {} });
  const definition: AnyDefinition = machine({
    version: 2,
    from,
    state: { at: 0 },
    commands: {},
    queries: { at: ({ at }) => at },
    migrate: (_, state) => {
      state.at = Date.now();
    },
  });
  const typed = definition.create();
  for (const version of [1, 2]) {
    const context = { index: version, term: 1, timeMs, features: allFeatures };
    typed.apply(encodeEntry({ type: 'activate', version, keepsPlain: true }), context);
  }
  expect(typed.ask('at', undefined)).toBe(timeMs);
});

test('members agree on a command that reads them itself, which is rejected below the level', async () => {
  const cluster = await testCluster({ options: { logger: silentLogger } });
  onTestFinished(() => cluster.close());
  const groups = await cluster.group(
    'stamps',
    machine({
      state: { stamp: '' },
      commands: { stamp: (state) => (state.stamp = `${Date.now()} ${Math.random()}`) },
      queries: { stamp: ({ stamp }) => stamp },
    }),
  );
  const stamp = await groups[0]!.commands.stamp();
  for (const { queries } of groups) expect(await queries.stamp()).toBe(stamp);

  const has = vi.spyOn(Engine.prototype, 'has');
  onTestFinished(() => has.mockRestore());
  has.mockImplementation((behaviour) => behaviour !== 'deterministic-globals');
  await expect(groups[0]!.commands.stamp()).rejects.toThrow('uses Date.now');
});
