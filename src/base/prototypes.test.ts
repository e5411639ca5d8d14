import { expect, it, onTestFinished, vi } from 'vitest';
import { parseJson, stringifyJson } from './json.ts';
import { checkPrototypes, has, isolate, withAdditions, withoutAdditions } from './prototypes.ts';

/**
 * Runs `run` with a property added to a prototype. It is synchronous, so that the test runner never
 * sees the property.
 */
function extended<Result>(prototype: object, name: string, value: unknown, run: () => Result) {
  Object.defineProperty(prototype, name, { value, configurable: true });
  try {
    return run();
  } finally {
    Reflect.deleteProperty(prototype, name);
    checkPrototypes();
  }
}

it('parseJson() returns ordinary objects when nothing has been added to Object.prototype', () => {
  expect(Object.getPrototypeOf(parseJson('{}'))).toBe(Object.prototype);
});

it('a field missing from parsed JSON reads as undefined even if Object.prototype has a property of that name', () => {
  const older: { items: { ttlMs?: number }[] } = { items: [{}] };
  const read = extended(Object.prototype, 'ttlMs', 1, () => {
    const parsed = parseJson('{"items":[{}]}') as typeof older;
    return [parsed.items[0]!.ttlMs, isolate(older).items[0]!.ttlMs];
  });
  expect(read).toEqual([undefined, undefined]);
});

it.each([
  ['Object', Object.prototype],
  ['Array', Array.prototype],
])(
  'stringifyJson() and has() ignore toJSON and other properties added to %s.prototype',
  (_, prototype) => {
    const value = { list: [1, undefined, {}], at: new Date(0), own: { toJSON: () => ['own'] } };
    const write = () => stringifyJson(value);
    expect(extended(prototype, 'toJSON', () => 'wrong', write)).toBe(JSON.stringify(value));
    const look = () => [has([], 'code'), has({ code: 1 }, 'code')];
    expect(extended(prototype, 'code', 1, look)).toEqual([false, true]);
  },
);

it('withoutAdditions() hides properties added to Object.prototype, except inside withAdditions(), and restores them after a throw', () => {
  const read = () => ({}) as { ttlMs?: number };
  const seen = extended(Object.prototype, 'ttlMs', 1, () => {
    const values: unknown[] = [];
    try {
      withoutAdditions(() => {
        values.push(
          read().ttlMs,
          withAdditions(() => read().ttlMs),
        );
        values.push(
          withoutAdditions(() => read().ttlMs),
          read().ttlMs,
        );
        throw new Error('failed');
      });
    } catch {
      values.push(
        read().ttlMs,
        Object.getOwnPropertyDescriptor(Object.prototype, 'ttlMs')?.writable,
      );
    }
    return values;
  });
  expect(seen).toEqual([undefined, 1, undefined, undefined, 1, false]);
});

it('nested withoutAdditions() calls inspect Object.prototype only once, and again after application code has run', () => {
  const checks = vi.spyOn(Object, 'getOwnPropertyNames');
  onTestFinished(() => checks.mockRestore());
  withoutAdditions(() => withoutAdditions(() => parseJson('{}')));
  expect(checks).toHaveBeenCalledTimes(1);
  const read = () => withoutAdditions(() => (({}) as { ttlMs?: number }).ttlMs);
  const host = () => extended(Object.prototype, 'ttlMs', 1, read);
  expect([withoutAdditions(() => withAdditions(host)), host()]).toEqual([undefined, undefined]);
});

it.each([true, false])('withoutAdditions() hides a new property (enumerable: %s)', (enumerable) => {
  const name = 'anyName';
  const seen = extended(Object.prototype, name, 1, () => {
    Object.defineProperty(Object.prototype, name, { enumerable });
    return withoutAdditions(() => Reflect.get({}, name));
  });
  expect(seen).toBeUndefined();
});

it('withoutAdditions() hides a new getter that throws', () => {
  const seen = extended(Object.prototype, 'session', 1, () => {
    Object.defineProperty(Object.prototype, 'session', { get: () => JSON.parse('') });
    return withoutAdditions(() => Reflect.get({}, 'session'));
  });
  expect(seen).toBeUndefined();
});

it.each([
  ['ends the checks', false],
  ['changes nothing after an addition', true],
])('trustPrototypes() %s', async (_, isEarly) => {
  // A copy of the module, because the call is final.
  const path = `./prototypes.ts?isEarly=${isEarly}`;
  const own = await import(path);
  if (isEarly) extended(Object.prototype, 'ttlMs', 1, own.trustPrototypes);
  else own.trustPrototypes();
  expect(extended(Object.prototype, 'ttlMs', 1, own.checkPrototypes)).toBe(isEarly);
});
