/** What the state machine keeps in memory between log entries. */
import { expect, it, vi } from 'vitest';
import { encodeCommand } from '../../../src/kv/command.ts';
import { acquireLock, openSession } from '../../../src/primitives/lock.ts';
import { existingLeasesMax } from '../../../src/primitives/native/machine-view.ts';
import { cachedFinishedMax } from '../../../src/primitives/queue/item-table.ts';
import { completeItem } from '../../../src/primitives/queue/work.ts';
import { scanRows } from '../../../src/primitives/records/record-table.ts';
import { coldLimits } from '../../../src/primitives/records/records.ts';
import { numbers } from '../support/rig.ts';
import { RuleRig, throws } from '../support/rule-rig.ts';

function running(): RuleRig {
  const t = new RuleRig();
  t.keepsCaches = true;
  return t;
}

const lock = (t: RuleRig, lease: string) =>
  t.run(acquireLock, [`quorate/lock/${lease}/1`, '', lease, 1]);

it("reads a session's lease once, and rejects it after its revocation", () => {
  const t = running();
  const read = vi.spyOn(t.machine.model, 'lease');
  lock(t, 'a');
  t.claim();
  expect(read).toHaveBeenCalledTimes(1);
  const revoke = encodeCommand({ type: 'lease-revoke', id: 0xan }, undefined);
  t.machine.apply(revoke, { index: 1, term: 1, timeMs: t.nowMs, features: t.features });
  throws(() => lock(t, 'a'), 'lease-not-found');
});

it('rejects a lease that a restored snapshot lacks', () => {
  const t = running();
  t.run(openSession, { lease: 'e', ttlSeconds: 2 });
  lock(t, 'e');
  const restore = t.machine.restore();
  const { machine } = new RuleRig();
  for (const chunk of { [Symbol.iterator]: () => machine.snapshot() }) restore.chunk(chunk);
  restore.finish();
  throws(() => lock(t, 'e'), 'lease-not-found');
});

it('remembers a bounded number of leases', () => {
  const t = running();
  t.claim();
  for (const at of numbers(existingLeasesMax)) {
    t.run(openSession, { lease: `1${at}`, ttlSeconds: 2 });
    t.claim({ lease: `1${at}` });
  }
  const read = vi.spyOn(t.machine.model, 'lease');
  t.claim();
  expect(read).toHaveBeenCalledTimes(1);
});

it.each([
  ['chosen', (at: number) => `job-${at}`, 'quorate/queue/q/*/job-0'],
  ['generated', (at: number) => `000000000000001-${at}.0`, '#quorate/queue/q/*/000000000000001-0.'],
])('evicts a finished item with a %s id only once many are retained', (_, idOf, key) => {
  const t = running();
  for (const at of numbers(cachedFinishedMax + 1)) {
    t.push(`early-${at}`);
    t.run(completeItem, t.hold());
  }
  expect([...scanRows(t.storage, 'quorate/queue/q/done/', 'quorate/queue/q/e', false)]).toEqual([]);
  for (const at of numbers(2 * coldLimits.kept)) t.push(idOf(at));
  for (const _ of numbers(2 * coldLimits.kept)) t.run(completeItem, { ...t.hold(), result: '7' });
  const read = vi.spyOn(t.storage, 'get');
  for (const folder of ['waiting', 'done', 'failed'])
    t.machine.store.records.get(key.replace('*', folder));
  expect(read).toHaveBeenCalledTimes(3);
  expect(t.item(idOf(0))).toMatchObject({ state: 'completed', result: '7' });
});

it.each([
  ['chosen', (at: number) => `job-${at}`, 'quorate/queue/q/waiting/'],
  ['generated', (at: number) => `000000000000001-${at}.0`, '#quorate/queue/q/waiting/'],
])('caches a new item with a %s id only if the backlog before it fits', (_, idOf, prefix) => {
  const t = running();
  const { records } = t.machine.store;
  const payload = new Uint8Array(900);
  const isCached = (id: string): boolean => {
    t.push(id, {}, payload);
    records.save();
    const read = vi.spyOn(t.storage, 'get');
    expect(records.get(prefix + id.replace(/\.0$/, '.'))).toBeDefined();
    const reads = read.mock.calls.length;
    read.mockRestore();
    return reads === 0;
  };
  expect(isCached(idOf(0))).toBe(true);
  for (const at of numbers(Math.ceil(records.capacityBytes / payload.length))) t.push(`x${at}`);
  expect(isCached(idOf(1))).toBe(false);
  expect(t.item(idOf(1))).toMatchObject({ state: 'waiting' });
});
