/** The JSON that the console's queue calls return. Times are Unix milliseconds. */
import type { ItemState } from '../primitives/queue/lifecycle.ts';
import type { QueueState } from '../primitives/queue/queue-state.ts';
import type { TenantInfo } from '../store/queues/tenant.ts';
import type { Listed, Paged } from './protocol.ts';

/** The succeeded steps that a retry would repeat, if it needs `keys`. There may be more than are listed. */
export interface KeyQuestion {
  readonly steps: readonly string[];
  readonly count: number;
}

/** One page of the items in a state. */
export interface ItemPage extends Paged<ItemSummary> {
  readonly total: number;
  /** With `total`, it limits a bulk action to the items that were counted. */
  readonly newest?: string | undefined;
}

/** What one slice of a search has found. */
export interface SearchSlice {
  readonly ids: readonly string[];
  readonly scanned: number;
  /** The cursor of the next slice; absent after the last. */
  readonly next?: string | undefined;
}

/** The page size of items and of search results. */
export const pageItems = 20;

export interface QueueSummary extends Pick<QueueState, 'counts' | 'totals' | 'settings'> {
  readonly name: string;
  readonly oldestAgeMs: number;
  readonly awaitingCode?: number;
  /** Absent if the queue has had no tenant. */
  readonly heldTenants?: number;
  /**
   * Whether the cluster runs the store's own commands (see `quorate finalize`) instead of etcd
   * transactions. If not, only failed items can be listed and there are no totals.
   */
  readonly native: boolean;
  /** Only in the summary of a single queue. */
  readonly hasSchedules?: boolean;
  readonly exists?: boolean;
}

/** A row of the tenant list. */
export interface TenantSummary extends Omit<TenantInfo, 'heldUntil' | 'overrides'> {
  /** The names of the limits that are its own. */
  readonly overridden: readonly string[];
  readonly heldUntilMs: number | undefined;
}

/** A row of the schedule list. */
export interface ScheduleSummary {
  readonly id: string;
  /** Actions take it as `seen`. */
  readonly stamp: string;
  readonly payload: string;
  readonly encoding: 'utf8' | 'base64';
  readonly cron: string | undefined;
  readonly timeZone: string | undefined;
  readonly everyMs: number | undefined;
  readonly paused: boolean;
  /** It has no time left, even if it is resumed. */
  readonly hasEnded: boolean;
  readonly nextMs: number | undefined;
  readonly lastItemId: string | undefined;
  readonly skipped: number;
}

/** A row of the item list. Its texts are truncated. */
export interface ItemSummary {
  readonly id: string;
  /** Actions take it as `seen`. */
  readonly stamp: string | undefined;
  readonly name?: string;
  readonly tenant?: string;
  readonly version?: number;
  readonly formerId?: string;
  readonly awaitsCode?: true;
  readonly state: ItemState;
  readonly attempts: number;
  readonly payload: string | undefined;
  readonly error: string | undefined;
  readonly pushedMs: number | undefined;
}

export interface ItemDetails extends ItemSummary {
  readonly encoding: 'utf8' | 'base64' | undefined;
  readonly truncated: boolean;
  readonly priority: number;
  readonly group: string | undefined;
  readonly by: string | undefined;
  readonly stack: string | undefined;
  /** The progress that the handler reported, as JSON text. */
  readonly progress: string | undefined;
  /** The handler's result, as JSON text. */
  readonly result: string | undefined;
  readonly failedStep: string | undefined;
  /** Of a long run: the first unfinished and failed steps, and the latest ones. */
  readonly steps: readonly StepDetails[];
  readonly omittedSteps: number;
  readonly runningSteps: Listed<Pick<StepDetails, 'name' | 'branch'>>;
  /** The names of the events that no wait has taken. */
  readonly events: Listed<string>;
  readonly parents: Listed<ItemRef>;
  readonly retryRunsNoStep: boolean;
  /** The latest attempts that a crash or lost session ended, each from its last outcome to the next start. */
  readonly crashes: readonly CrashDetails[];
  /** Its first start. */
  readonly startedMs: number | undefined;
  /** The start of its latest attempt. */
  readonly resumedMs: number | undefined;
  readonly finishedMs: number | undefined;
  readonly dueMs: number | undefined;
  readonly nowMs: number;
}

export interface CrashDetails {
  readonly by: string | undefined;
  readonly startedMs: number;
  readonly endedMs: number;
}

export interface ItemRef {
  readonly queue: string;
  readonly id: string;
}

export interface StepDetails {
  readonly name: string;
  readonly kind: 'step' | 'sleep' | 'wait' | 'race' | 'patch';
  /** The races and maps around it, each with the key of its branch. */
  readonly branch: string | undefined;
  /** The `from` with which a retry starts here. Absent if that would select a later step. */
  readonly from: string | undefined;
  /** The attempts that have ended. */
  readonly attempts: number;
  readonly child: ItemRef | undefined;
  readonly winner: string | undefined;
  /** Its branch lost a race. */
  readonly hasLost: boolean;
  /** An attempt was recorded as it started, which most first attempts are not, and has not ended. */
  readonly isRunning: boolean;
  readonly by: string | undefined;
  readonly startedMs: number;
  readonly endedMs: number | undefined;
  readonly wakeMs: number | undefined;
  /** The step's result, as truncated JSON text. */
  readonly result: string | undefined;
  /** The message of its last failure, truncated. */
  readonly error: string | undefined;
}

/** What follows a cursor in an item's output. */
export interface OutputChanges {
  /** One without a text voids the text of its writer, or else of all. */
  readonly changes: { readonly writer?: string | undefined; readonly text?: string }[];
  readonly cursor?: string;
  readonly hasMore?: boolean;
  readonly isGone?: boolean;
}
