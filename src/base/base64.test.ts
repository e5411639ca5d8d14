import * as fc from 'fast-check';
import { test } from 'vitest';
import { base64Of } from './base64.ts';

test('encodes as Buffer does', async () => {
  await fc.assert(
    fc.property(
      fc.uint8Array(),
      (bytes) => base64Of(bytes) === Buffer.from(bytes).toString('base64'),
    ),
  );
});
