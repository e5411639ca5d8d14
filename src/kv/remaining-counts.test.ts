import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { apply, fresh } from '../../test/mvcc/actions.ts';
import { all, del, put } from '../../test/mvcc/requests.ts';
import { RemainingCounts } from './remaining-counts.ts';

test('knows the count of the next page of a plain listing, and of no other', async () => {
  const model = fresh();
  for (let at = 0; at < 90; at++) apply(model, put(`k${at % 40}`), del(`k${(7 * at) % 60}`));
  const options = fc.record({
    revision: fc.integer({ min: 30, max: 89 }),
    limit: fc.integer({ min: 1, max: 9 }),
    sortOrder: fc.constantFrom('none', 'descend'),
    sortTarget: fc.constantFrom('key', 'mod'),
    minModRevision: fc.constantFrom(0, 5),
  });
  await fc.assert(
    fc.property(options, (fields) => {
      const counts = new RemainingCounts();
      const request = all(fields);
      const page = model.range(request);
      counts.remember(request, page);
      const last = page.kvs.at(-1)!.key;
      const bound =
        fields.sortOrder === 'descend' ? { rangeEnd: last } : { key: Uint8Array.of(...last, 0) };
      const next = { ...request, ...bound };
      const isPlain = page.more && fields.sortTarget === 'key' && fields.minModRevision === 0;
      expect(counts.take({ ...next, revision: next.revision + 1 })).toBeUndefined();
      expect(counts.take(next)).toBe(isPlain ? model.range(next).count : undefined);
    }),
  );
});
