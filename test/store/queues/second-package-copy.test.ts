/**
 * A second copy of the package. This is a separate file because the bundler of the
 * mutation tests cannot load a second copy.
 */
import { execFile } from 'node:child_process';
import { createRequire } from 'node:module';
import { promisify } from 'node:util';
import { expect, it, onTestFinished, vi } from 'vitest';
import { patienceMs } from '../../processes/waiting.ts';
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

it("a handler that suspends releases the lock that it took in another copy's store", async () => {
  const copy: typeof import('../../../src/store.ts') = createRequire(import.meta.url)(
    '../../../dist/cjs/store.cjs',
  );
  const theirs = copy.memoryStore();
  onTestFinished(() => theirs.close());
  const t = rig();
  await t.queue.push(0);
  void t.queue.work(async (_, run) => {
    await theirs.lock('l', () => run.sleep('nap', 1_000));
    t.seen.push('woke');
  });
  await vi.waitFor(async () => {
    await t.pass(1_000);
    expect(t.seen).toEqual(['woke']);
  }, patienceMs);
});

it('SIGTERM ends a process with two copies of the Nest module, once both stores have closed', async () => {
  const signals = new URL('../../../src/adapters/nestjs/signals.ts', import.meta.url);
  const program = `
    for (const closeMs of [0, 300]) {
      const { guarded } = await import('${signals}?' + closeMs);
      const { promise: closed, resolve } = Promise.withResolvers();
      const close = () => (setTimeout(resolve, closeMs), closed);
      void closed.then(() => console.log(String(closeMs)));
      await guarded(async () => ({ closed, close }), new AbortController(), {});
    }
    setTimeout(() => {}, 20_000);
    process.kill(process.pid, 'SIGTERM');`;
  const run = promisify(execFile)(process.execPath, ['--input-type=module', '-e', program]);
  await expect(run).rejects.toMatchObject({ signal: 'SIGTERM', stdout: '0\n300\n' });
});
