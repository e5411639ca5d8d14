/**
 * Generates the keys of a store that still uses only etcd's API: as release 0.2 wrote them, or as
 * an operator edited them.
 */
import type { Command } from '../../../../src/kv/command.ts';
import { putRequest, txnRequest } from '../../../../src/mvcc/make-request.ts';
import type { EntryGenerator } from './generator.ts';

export function* legacyKeys(generator: EntryGenerator): Generator<Command> {
  const { nowMs } = generator;
  const pick = <Value>(...values: Value[]): Value => values[generator.below(values.length)]!;
  const odd = (usual: unknown): unknown =>
    pick(usual, usual, usual, pick<unknown>(undefined, null, -1, 0.5, 1e308, '', 'x/y', [], {}));
  const window = () => ({ used: odd(1), endsMs: odd(nowMs + 1_500), perMs: odd(undefined) });

  yield { type: 'lease-grant', id: 0xa1n, ttlSeconds: 10 };
  yield putRequest('quorate/counter/a', JSON.stringify(odd(5)) ?? '');
  yield putRequest('quorate/limit/a', JSON.stringify({ ...window(), others: odd([window()]) }));
  for (let left = 12; left > 0; left--) {
    const prefix = `quorate/queue/${pick('p', 'q', 'q', 'q%!f')}/`;
    const dueMs = nowMs + pick(-5, 0, 100, 5_000);
    const place = pick(`${String(dueMs).padStart(15, '0')}-${left}`, pick('x', 'y', '1e400', '-1'));
    const header = {
      pushedId: odd(pick(undefined, 'x', 'y')),
      attempts: odd(1),
      crashes: odd(undefined),
      error: odd(undefined),
      running: odd(pick(undefined, { attempts: 3, retryMs: 5, visibilityMs: 50 })),
    };
    const key = `${prefix}${pick('waiting', 'waiting', 'failed')}/${place}`;
    const success = [putRequest(key, `${JSON.stringify(header)}\nbody`)];
    const lease = pick(0xa1n, 0xa1n, 0n);
    if (pick(true, false)) success.push(putRequest(`${prefix}worker/${left}`, place, { lease }));
    yield txnRequest([], success);
  }
}
