/** A turn looks for additions to `Object.prototype` again only after the host's code has run. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { checkPrototypes, withoutAdditions } from '../../../src/base/prototypes.ts';
import { encodeCommand } from '../../../src/kv/command.ts';
import type { KvCommand } from '../../../src/mvcc/command.ts';
import { ManualClock } from '../../../src/store/backends/memory/manual-clock.ts';
import { MemoryCluster } from '../../../src/store/backends/memory/memory-cluster.ts';
import { bytes, put, txn } from '../../mvcc/requests.ts';

function applyInOneTurn({ machine }: MemoryCluster, commands: readonly KvCommand[]): void {
  const entries = commands.map((command) => encodeCommand(command, undefined));
  withoutAdditions(() => {
    for (const [at, entry] of entries.entries())
      expect(machine.apply(entry, { index: at + 1, term: 1, timeMs: 0 }).ok).toBe(true);
  });
}

test('a turn of puts that nobody watches checks the prototypes once', () => {
  const cluster = new MemoryCluster(new ManualClock(0));
  const checks = vi.spyOn(Object, 'getOwnPropertyNames');
  onTestFinished(() => checks.mockRestore());
  applyInOneTurn(cluster, [put('a'), txn([put('b'), put('c')]), put('d'), put('e')]);
  expect(checks.mock.calls.filter(([object]) => object === Object.prototype)).toHaveLength(1);
});

test.each([
  ['a put', put('a')],
  ['a transaction', txn([put('a'), put('b')])],
])("a watch's listener sees the additions during %s", (_, command) => {
  const cluster = new MemoryCluster(new ManualClock(0));
  const seen: unknown[] = [];
  const stream = cluster.hub.open(
    {
      send({ events }) {
        if (events.length > 0) seen.push(Reflect.get({}, 'added'));
        return true;
      },
      ended() {},
    },
    {},
  );
  const flags = { progressNotify: false, noPut: false, noDelete: false, prevKv: false };
  const range = { key: bytes('a'), rangeEnd: bytes('z'), startRevision: 0 };
  stream.create({ ...range, ...flags, watchId: 0n, fragment: false });
  Object.defineProperty(Object.prototype, 'added', { value: 1, configurable: true });
  try {
    applyInOneTurn(cluster, [command]);
  } finally {
    Reflect.deleteProperty(Object.prototype, 'added');
    checkPrototypes();
  }
  expect(seen).toEqual([1]);
});
