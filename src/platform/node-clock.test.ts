import { expect, onTestFinished, test, vi } from 'vitest';
import { clockSuite } from '../../test/ports/clock-suite.ts';
import { untilReal } from '../../test/ports/harness.ts';
import { NodeClock } from './node-clock.ts';

clockSuite('Node', async () => ({
  port: new NodeClock(),
  until: untilReal,
  close: async () => {},
}));

test('a turn ends although the timers are faked', async () => {
  vi.useFakeTimers({ toFake: ['setImmediate'] });
  onTestFinished(() => void vi.useRealTimers());
  const ended = new Promise<void>((resolve) => new NodeClock().endOfTurn(resolve));
  expect(vi.getTimerCount()).toBe(0);
  await ended;
});
