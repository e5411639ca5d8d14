/** llms.txt matches the manual. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { llmsText } from '../../scripts/llms-txt.mjs';

test('llms.txt is current; `npm run generate` writes it', () => {
  const shipped = readFileSync(new URL('../../llms.txt', import.meta.url), 'utf8');
  expect(shipped.replaceAll('\r\n', '\n')).toBe(llmsText());
  expect(shipped).toMatch(/^- \[Queues\]\(docs\/guides\/queues\.md\): Run a job/m);
});
