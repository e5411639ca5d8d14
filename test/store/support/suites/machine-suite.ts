/** `store.machine()` on every backend. */
import { expect, it } from 'vitest';
import { patienceMs } from '../../../processes/waiting.ts';
import { bank } from '../machine-rig.ts';
import { numbers, rejects } from '../rig.ts';
import type { Instances } from './instances.ts';

export function machineSuite(instances: () => Instances, isNative: boolean): void {
  it('shares a machine between instances, or says that the backend cannot', async () => {
    const [first, second] = instances().stores;
    if (!isNative)
      return void (await rejects(first!.machine('bank', bank), 'native-store-required'));
    const patient = { timeoutMs: patienceMs };
    const a = await first!.machine('bank', bank, patient);
    await a.commands.fill([0, 100], patient);
    const b = await second!.machine('bank', bank, patient);
    const counts = await Promise.all(
      numbers(20).map((at) => (at % 2 ? a : b).commands.add(undefined, patient)),
    );
    expect(new Set(counts).size).toBe(20);
    expect([await a.queries.count(), await b.queries.notes()]).toEqual([20, 100]);
    await first!.deleteMachine('bank');
    expect([await b.queries.notes(), await a.commands.add()]).toEqual([0, 1]);
    await Promise.all([a.close(), b.close()]);
  });
}
