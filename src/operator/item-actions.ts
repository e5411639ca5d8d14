/** What an operator can do with a queue's item. The console's page imports this too. */
import type { ItemState } from '../primitives/queue/lifecycle.ts';

/** The states in which each action applies. */
export const statesOf = {
  retry: ['failed'],
  'run-now': ['delayed'],
  cancel: ['waiting', 'delayed', 'running', 'sleeping'],
  discard: ['completed', 'failed', 'cancelled'],
} as const satisfies Record<string, readonly ItemState[]>;
export type ItemAction = keyof typeof statesOf;
