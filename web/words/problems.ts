/** Says what an error means, and what to do about it. */
import { CallError } from '../state/server.ts';
import { FormError } from '../state/value-forms.ts';
import { words } from './words.ts';

export function problemText(error: unknown): string {
  const text = words.value;
  if (error instanceof FormError)
    return error.form === 'json' ? text.notJson(error.message) : text.notHex;
  if (!(error instanceof CallError)) return error instanceof Error ? error.message : String(error);
  const known: Readonly<Record<string, string>> = text.problems;
  return known[error.code] ?? (error.message || error.code);
}

/** For a write, whose response may have been lost. */
export function actionProblemText(error: unknown): string {
  const isUnknown = error instanceof CallError && error.maybeApplied;
  return isUnknown ? `${problemText(error)} ${words.value.maybeApplied}` : problemText(error);
}
