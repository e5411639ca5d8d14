/** Tests TTLs, messages and events as parts of one atomic write, on every backend. */
import { expect, it } from 'vitest';
import type { Store } from '../../../../src/store.ts';
import type { Instances } from './instances.ts';

export function writesSuite(instances: () => Instances, isNative: boolean): void {
  it('expires a key that a transaction put with a TTL', async () => {
    const [a, b] = instances().stores as [Store, Store];
    await a.transaction((txn) => {
      txn.put('lasting', '1', { ttlMs: 1_000 });
      txn.put('brief', '1', { ttlMs: 1_000 });
      txn.put('lasting', '2');
    });
    for (let tries = 0; tries < 600 && (await b.get('brief')) !== undefined; tries++)
      await instances().pass(100);
    expect([await b.get('brief'), await b.get('lasting')]).toEqual([undefined, '2']);
  });

  it('commits a message and an event with the other writes, or nothing', async () => {
    const [a, b] = instances().stores as [Store, Store];
    const approvals = a.queue('approvals');
    const committed = a.transaction((txn) => {
      txn.put('approved', 'yes');
      txn.publish(a.topic('approval-news'), 'approved');
      txn.send(approvals, txn.push(approvals, 1, { id: 'one' }), 'approval', 'yes');
    });
    if (!isNative) {
      await expect(committed).rejects.toMatchObject({ code: 'native-store-required' });
      expect(await b.get('approved')).toBeUndefined();
      return;
    }
    await committed;
    const stop = new AbortController();
    const { signal } = stop;
    const working = b.queue('approvals').work((_, run) => run.waitFor('approval'), { signal });
    const news = b.topic('approval-news').subscribe({ after: 0, signal });
    expect((await news.next()).value).toEqual({ offset: 1, value: 'approved' });
    expect(await approvals.result('one')).toBe('yes');
    stop.abort();
    await working;
  });
}
