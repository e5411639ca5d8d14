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
