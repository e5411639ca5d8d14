/** What an attempt needs from its worker. */
import type { CancelSignal } from '../../base/cancel-signal.ts';
import type { ItemRun } from '../items/item-run.ts';
import type { QueueContext } from '../items/queue-context.ts';
import type { KeptRuns } from '../workflows/kept-runs.ts';
import type { StepHost } from '../workflows/step-host.ts';
import type { Handling } from './handling.ts';
import type { OldCode } from './old-code.ts';
import type { Listeners } from './work-options.ts';

export type ItemHandler<Value> = (value: Value, run: ItemRun) => unknown;

/** The batch whose handler an attempt shares. */
export interface AttemptBatch<Attempt> {
  aborted(attempt: Attempt): void;
  reported(): void;
  shares(attempt: Attempt): boolean;
}

export interface AttemptOwner<Attempt extends StepHost & Pick<ItemRun, 'progress'>> {
  readonly context: QueueContext;
  /** Fires when the worker stops starting handlers. */
  readonly quit: CancelSignal;
  /** Whether the worker has used half of its `drainMs`. */
  isDrainEnding(): boolean;
  readonly abandonAfterMs: number;
  readonly listeners: Listeners;
  readonly oldCode: OldCode;
  readonly slowSteps: { start(): void };
  readonly keptRuns: KeptRuns<Handling<Attempt>>;
  /** The handler has settled, is suspended or was abandoned. */
  handlerEnded(attempt: Attempt): void;
  /** The outcome has committed, or the store has closed. */
  reported(attempt: Attempt): void;
}
