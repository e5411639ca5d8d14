/** A handler's push of its own id does nothing unless it replaces the item, so it warns. */
import { expect, it } from 'vitest';
import type { ItemRun, Queue } from '../../../src/store.ts';
import { captureWarnings } from '../../member/warnings.ts';
import { rig } from '../support/rig.ts';

type Handler = (run: ItemRun, own: Queue<unknown>, other: Queue<unknown>) => unknown;
const later = { delayMs: 60_000 };

it.each<[string, number, Handler]>([
  ['its own id', 1, ({ id, writes }, own) => writes.push(own, 0, { id, ...later })],
  [
    'its own id in a step',
    1,
    ({ id, step }, own) => step('s', ({ writes }) => writes.push(own, 0, { id, ...later })),
  ],
  [
    'a replacement',
    0,
    ({ id, writes }, own) => writes.push(own, 0, { id, ifExists: 'replace', ...later }),
  ],
  ['another id', 0, ({ writes }, own) => writes.push(own, 0, { id: 'c', ...later })],
  ['its id to another queue', 0, ({ id, writes }, _, other) => writes.push(other, 0, { id })],
])('two handlers that push %s cause %i warnings', async (_, count, handler) => {
  captureWarnings();
  const t = rig();
  const [own, other] = [t.store.queue<unknown>('q'), t.store.queue<unknown>('other')];
  for (const id of ['a', 'b']) await own.push(0, { id });
  void own.work((_, run) => handler(run, own, other));
  await t.pass(100);
  expect(t.cluster.lines.map(({ text }) => text)).toEqual(
    Array(count).fill(expect.stringMatching(/queue "q".*its own id.*ifExists: 'replace'/)),
  );
});
