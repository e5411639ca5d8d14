import { expect, test } from 'vitest';
import { CancelController, whenFired } from './cancel-signal.ts';

test('listeners are called once, in order, and not those that were taken back', () => {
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

test('a listener that throws does not keep the others from hearing', () => {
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

test('hears the first of several signals, once, and also one that has fired before', () => {
  const heard: unknown[] = [];
  const [a, b] = [new CancelController(), new CancelController()];
  whenFired([undefined, a, b], (reason) => heard.push(reason));
  b.fire('b');
  a.fire('a');
  whenFired([a, b], (reason) => heard.push(reason));
  expect(heard).toEqual(['b', 'a']);
});

test('hears nothing any more when it was told so', () => {
  const signal = new CancelController();
  const stop = whenFired([signal], () => expect.unreachable());
  stop();
  signal.fire('late');
});

test('keeps the order of all listeners, whichever are removed, also while it fires', () => {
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

test('hears an AbortSignal, and stops listening to it', () => {
  const [a, b] = [new AbortController(), new AbortController()];
  const heard: unknown[] = [];
  whenFired([a.signal, b.signal], (reason) => heard.push(reason));
  a.abort('a');
  b.abort('b');
  expect(heard).toEqual(['a']);
});
