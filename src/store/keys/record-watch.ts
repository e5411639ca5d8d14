/** Warns of watches on counters, rate limits and queues, which produce no events in a native store. */

import { latin1 } from '../../base/latin1.ts';
import { endOf } from '../../primitives/byte-string.ts';
import { recordPrefixes } from '../../primitives/record-keys.ts';
import { ownPrefix } from '../backends/key-layout.ts';
import type { Core } from '../runtime/core.ts';
import { perStore } from '../runtime/per-store.ts';
import type { ByteRange } from '../writes/ranges.ts';

const warnedOf = perStore(() => new Set<string>());

/** Warns once per store and kind of record. A range that hides the store's own keys never warns. */
export function warnIfWatchingRecords(core: Core, range: ByteRange): void {
  const [from, to] = [latin1(range.key), latin1(range.rangeEnd)];
  if (!from.startsWith(ownPrefix)) return;
  const known = warnedOf(core);
  const prefixes = recordPrefixes.filter(
    (prefix) => !known.has(prefix) && from < endOf(prefix) && (to === '\0' || to > prefix),
  );
  if (prefixes.length === 0) return;
  for (const prefix of prefixes) known.add(prefix);
  const { client, executor, logger } = core;
  const { cluster } = executor;
  void client.persist({ action: 'check whether a watched range has events' }, async () => {
    if (cluster.mode === undefined) await client.retry({}, (limits) => cluster.check(limits));
    if (cluster.mode === 'etcd') return;
    logger.warn(
      { prefixes },
      'a watch covers counters, rate limits or queues, which are records and produce no events once the store is finalized: poll them, or publish changes to a topic',
    );
  });
}
