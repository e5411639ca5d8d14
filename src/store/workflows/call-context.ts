/** Tells which branch or step makes a call. */
import { handlerContext } from '../runtime/handler-context.ts';
import type { Branch, Call, Outcome } from './branch.ts';

export interface CallContext {
  readonly branch: Branch;
  /** Set inside a step's callback, also once that step has been cut off. */
  readonly step?: { readonly call: Call };
}

/** Only this folder sets the field, whose types the runtime cannot name. */
export const currentCall = (): CallContext | undefined =>
  handlerContext.current.call as CallContext | undefined;

/** Runs the code of a branch, and reports how it settles. */
export function runBranch(
  branch: Branch,
  work: () => unknown,
  onEnd: (outcome: Outcome) => void,
): void {
  // `await` shows that a call which the branch only returns is handled, and takes the fewest microtasks.
  handlerContext
    .extend({ call: { branch } }, async () => await work())
    .then(
      (value) => onEnd({ value }),
      (error: unknown) => onEnd({ error }),
    );
}
