/** The production checklist matches the generated files. */
import { readFileSync } from 'node:fs';
import { expect, it, onTestFinished, vi } from 'vitest';
import { initCommand } from '../../src/cli/init.ts';

it('the checklist quotes only what its commands print', async () => {
  const page = readFileSync(new URL('../../docs/operations/checklist.md', import.meta.url), 'utf8');
  const log = vi.spyOn(console, 'log').mockImplementation(() => {});
  onTestFinished(() => log.mockRestore());
  for (const [, args] of page.matchAll(/^npx quorate init (.*)/gm))
    expect(await initCommand(args!.split(' '))).toBe(0);

  const printed = log.mock.calls.join('\n');
  const column = page.split('\n').map((line) => line.split(' | ')[1]);
  const quotes = Array.from(column.join().matchAll(/`(.*?)`/g), ([, quote]) => quote!);
  expect(quotes).toContain("recover: 'auto'");
  expect(quotes.filter((quote) => !printed.includes(quote))).toEqual([]);
});
