/** A workflow's run finishes while other calls keep its worker's store overloaded. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { write } from '../../../src/primitives/keys.ts';
import { PendingBytes } from '../../../src/store/runtime/pending-bytes.ts';
import { rejects, rig } from '../support/rig.ts';

it('resumes, races, patches, continues and completes', async () => {
  const t = rig('native', {}, { pendingBytesMax: 1 });
  const admit = vi.spyOn(PendingBytes.prototype, 'admit');
  onTestFinished(() => admit.mockRestore());
  await t.store.get('key');
  // Stands for a call that never ends.
  (admit.mock.contexts[0] as PendingBytes).admit({ rule: write, args: {}, blobs: [] });
  void t.store.workflow<number, string>('w').work(async (round, run) => {
    if (round === 1) return 'done';
    await run.sleep('pause', 2_000);
    await run.patched('p');
    await run.race('r', { only: () => run.step('s', () => 1) });
    return run.continueAsNew(1);
  });
  const remote = t.other.workflow('w');
  const id = await remote.push(0);
  await t.pass(4_000);
  await rejects(t.store.put('key', ''), 'store-overloaded');
  expect(t.logged()).toEqual([]);
  expect(await remote.get(id)).toMatchObject({ state: 'completed', result: 'done' });
});
