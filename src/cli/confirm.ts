/** Asks before a command deletes many keys or items. */
import { usageError } from './subcommands.ts';

/**
 * Resolves if `--yes` was given, or the operator agrees on a terminal.
 * @param action what would happen, such as `delete the keys that begin with "a/"`
 * @throws QuorateError `invalid-config`
 */
export async function confirm(action: string, { yes }: { readonly yes: boolean }): Promise<void> {
  if (yes) return;
  if (!process.stdin.isTTY)
    throw usageError(`nothing was changed: this would ${action}. Confirm it with --yes`);
  process.stderr.write(`This will ${action}, and cannot be undone. Continue? [y/N] `);
  if (!/^y(es)?$/i.test(await answer())) throw usageError('nothing was changed');
}

/** A terminal delivers a line at a time. Empty at the end of the input. */
async function answer(): Promise<string> {
  for await (const line of process.stdin) return String(line).trim();
  return '';
}
