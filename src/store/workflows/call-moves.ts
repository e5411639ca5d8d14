/** What a working call does next. These functions only decide: `call-driver.ts` acts. */
import { assert } from '../../base/assert.ts';
import type { Step, StepRef } from '../../primitives/workflow/step-record.ts';

/** How a call stops working. */
export type Rest =
  /** Its recorded outcome waits for its turn. */
  | 'enqueue'
  /** Its branch has lost, or something else has moved it on. */
  | 'drop'
  /** It waits for a timer, an event or a child. */
  | 'park'
  /** It cannot go on in this attempt. It stays pending, because throwing would run `catch` blocks. */
  | 'interrupt'
  /** Nothing awaits it, so it starts no attempt. */
  | 'hold';

/** Whether the record alone settles what a call does. */
export function moveOnRecord(
  record: Step | undefined,
  run: { readonly isRunning: boolean; readonly hasLost: boolean },
): Rest | undefined {
  if (record?.order !== undefined && run.isRunning) return 'enqueue';
  if (run.hasLost) return 'drop';
  return record?.superseded ? 'park' : undefined;
}

export interface Readiness {
  /** Its record still waits, so it needs no command. */
  readonly isPending: boolean;
  /** The handler has gone on without it. */
  readonly isLeftBehind: boolean;
  readonly isInterrupted: boolean;
  readonly isUnawaited: boolean;
}

export function moveWhenReady(call: Readiness): Rest | 'start' | 'stop' {
  if (call.isLeftBehind) return 'stop';
  if (call.isInterrupted) return 'interrupt';
  if (call.isPending) return 'park';
  return call.isUnawaited ? 'hold' : 'start';
}

/** @param record undefined if the work has recorded nothing */
export function moveAfterWork(
  kind: StepRef['kind'],
  record: Step | undefined,
  call: { readonly isWanted: boolean; readonly isDismissed: boolean },
): Rest {
  assert(record === undefined || record.kind === kind, 'a call got the record of another kind');
  if (!call.isWanted) return 'drop';
  if (record === undefined) return call.isDismissed ? 'park' : 'interrupt';
  return kind === 'patch' || record.order !== undefined ? 'enqueue' : 'park';
}
