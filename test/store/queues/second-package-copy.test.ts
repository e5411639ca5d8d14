/**
 * Errors from a second copy of the package. This is a separate file because the bundler of the
 * mutation tests cannot load a second copy.
 */
import { expect, it } from 'vitest';
import { rig } from '../support/rig.ts';

it('a worker does not retry an item when its handler throws a PermanentError from another copy of the package', async () => {
  const copy = '../../../src/store/items/item-run.ts?copy';
  const { PermanentError } = await import(copy);
  const t = rig();
  await t.queue.push(0);
  void t.queue.work(() => {
    t.seen.push('ran');
    throw new PermanentError('the card is blocked');
  });
  await t.pass(60_000);
  expect(t.seen).toHaveLength(1);
});
