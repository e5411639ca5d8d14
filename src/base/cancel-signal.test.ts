import { getEventListeners } from 'node:events';
import { expect, test } from 'vitest';
import { CancelController, whenFired } from './cancel-signal.ts';

test('calls listeners once, in order, and skips removed ones', () => {
  const signal = new CancelController();
  const heard: string[] = [];
  const first = () => heard.push('first');
  const gone = () => heard.push('gone');
  signal.addEventListener('abort', first);
  signal.addEventListener('abort', gone);
  signal.addEventListener('abort', first);
  signal.removeEventListener('abort', gone);
  expect(signal.aborted).toBe(false);
  signal.fire('why');
  signal.fire('again');
  signal.addEventListener('abort', gone);
  expect([signal.aborted, signal.reason, heard]).toEqual([true, 'why', ['first']]);
});

test('a listener that throws does not prevent the others from running', () => {
  const signal = new CancelController();
  let heard = false;
  signal.addEventListener('abort', () => {
    throw new Error('broken');
  });
  signal.addEventListener('abort', () => {
    heard = true;
  });
  expect(() => signal.fire(undefined)).toThrow('broken');
  expect(heard).toBe(true);
});

test('whenFired() calls its listener once, for the first of several signals to fire, even if that one fired earlier', () => {
  const heard: unknown[] = [];
  const [a, b] = [new CancelController(), new CancelController()];
  whenFired([undefined, a, b], (reason) => heard.push(reason));
  b.fire('b');
  a.fire('a');
  whenFired([a, b], (reason) => heard.push(reason));
  expect(heard).toEqual(['b', 'a']);
});

test('does not call the listener after unsubscribing', () => {
  const signal = new CancelController();
  const stop = whenFired([signal], () => expect.unreachable());
  stop();
  signal.fire('late');
});

test('preserves listener order when some are removed, even while firing', () => {
  const signal = new CancelController();
  const heard: unknown[] = [];
  const stops = [0, 1, 2, 3].map((at) =>
    whenFired([signal], () => {
      heard.push(at);
      stops[2]!();
    }),
  );
  const added = [4, 5, 6].map((at) => () => void heard.push(at));
  for (const listener of added) signal.addEventListener('abort', listener);
  for (const _ of [1, 2]) stops[1]!();
  for (const at of [0, 2]) signal.removeEventListener('abort', added[at]!);
  signal.fire(undefined);
  signal.subscribe(() => heard.push('late')).cancel();
  expect(heard).toEqual([0, 3, 5]);
});

test('subscribes to and unsubscribes from an AbortSignal', () => {
  const [a, b] = [new AbortController(), new AbortController()];
  const heard: unknown[] = [];
  whenFired([a.signal, b.signal], (reason) => heard.push(reason));
  a.abort('a');
  b.abort('b');
  expect(heard).toEqual(['a']);
});

test('adds one listener to an AbortSignal that many calls share, and leaves none behind', () => {
  const controller = new AbortController();
  const listeners = () => getEventListeners(controller.signal, 'abort').length;
  const heard: number[] = [];
  const listen = () =>
    [0, 1, 2].map((at) => whenFired([controller.signal], () => void heard.push(at)));
  const stops = listen();
  expect(listeners()).toBe(1);
  for (const stop of [...stops, ...stops]) stop();
  expect(listeners()).toBe(0);
  listen()[1]!();
  controller.abort();
  expect(heard).toEqual([0, 2]);
  expect(listeners()).toBe(0);
});
