/** The fixture that each test of the feature suites receives. */
import { onTestFinished } from 'vitest';
import { type ItemRun, json, type QueueOptions } from '../../../../src/store.ts';
import { Limit, patienceMs } from '../../../processes/waiting.ts';
import type { Instances } from './instances.ts';

/** The current test's own queue, on two instances. */
export function setUp({ stores, pass }: Instances, name: string, options: QueueOptions) {
  const [a, b] = [stores[0]!, stores[1]!];
  const open = (store: typeof a) =>
    store.queue(name, json<number>(), { visibilityMs: 600_000, ...options });
  const [queue, other] = [open(a), open(b)];
  const stop = new AbortController();
  const workers: Promise<void>[] = [];
  let openGate = (): void => {};
  const gate = new Promise<void>((resolve) => (openGate = resolve));
  onTestFinished(async () => {
    openGate();
    stop.abort();
    await Promise.all(workers);
  });
  const until = async (condition: () => boolean | Promise<boolean>): Promise<void> => {
    for (const limit = new Limit(patienceMs); !(await condition()); await pass(10))
      if (limit.isOver()) throw new Error(`timed out waiting for ${condition}`);
  };
  return {
    a,
    b,
    queue,
    other,
    pass,
    until,
    gate,
    openGate,
    seen: [] as unknown[],
    drained: () => until(async () => (await queue.size()) === 0),
    work(handler: (value: number, run: ItemRun) => unknown, concurrency = 1, on = [other]): void {
      for (const each of on) workers.push(each.work(handler, { concurrency, signal: stop.signal }));
    },
  };
}

export type Define = (
  name: string,
  options: QueueOptions,
  test: (t: ReturnType<typeof setUp>) => Promise<void>,
) => void;
