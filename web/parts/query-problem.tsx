/** Says why a section that loads by itself has no data. */
import type { CallError } from '../state/server.ts';
import { problemText } from '../words/problems.ts';
import { words } from '../words/words.ts';
import { Notice } from './basics.tsx';

export function QueryProblem({ problem }: { readonly problem: CallError | undefined }) {
  if (problem === undefined) return null;
  // A user with limited roles is denied on every visit, which is no reason for an alert.
  if (problem.code === 'access-denied') return <Notice>{words.value.notPermitted}</Notice>;
  return <Notice kind="bad">{problemText(problem)}</Notice>;
}
