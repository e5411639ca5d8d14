/** What the parts of a run need of each other: an `Instance` of its `Stage`, and the other way round. */
import type { CancelSignal } from '../base/cancel-signal.ts';
import type { MemoryBucket } from '../store/backends/memory/memory-bucket.ts';
import type { Settings, StoreFaultKind } from './options.ts';
import type { Call, CallType, Side } from './plans.ts';
import type { ProcessHost, SimulatedProcess } from './simulated-process.ts';

export interface TraceEntry {
  readonly atMs: number;
  readonly who: string;
  readonly text: string;
  readonly fault?: StoreFaultKind | undefined;
}

/** An instance, as the source of calls and the target of faults. */
export interface Caller extends SimulatedProcess {
  readonly stage: Host;
  readonly killed: CancelSignal;
  /** Whether it serves no request and runs no job. */
  readonly isIdle: boolean;
  /** It never ends on a dead instance. */
  sleep(delayMs: number): Promise<void>;
  /** Takes the time of a request or reply. */
  travel(): Promise<void>;
  /** Notes that a fault can make its calls fail for this long. */
  disturb(forMs: number): void;
  /** Cuts it off from the store, but not from the outside world. */
  cut(forMs: number, sessionLeftMs?: number): void;
  crash(replacedAfterMs?: number): void;
  /** Starts a replacement, and closes as after SIGTERM. */
  deploy(drainMs: number): void;
}

export interface Host extends ProcessHost {
  readonly settings: Settings;
  readonly bucket: MemoryBucket;
  /** Where the fakes run. */
  readonly world: SimulatedProcess;
  readonly latencyMsMax: number;
  readonly isChecking: boolean;
  readonly slowsPolling: boolean;
  /** Whether that has delayed a timer. */
  hasSlowed: boolean;
  /** Only for the run that is reported. */
  readonly trace: readonly TraceEntry[] | undefined;
  /** Starts an instance after a delay, and not during an outage. */
  launch(afterMs: number): void;
  /** Counts a call, and reaches the point before it. */
  begin(caller: Caller, type: CallType, name: string, details?: string, statement?: string): Call;
  /** Injects the fault that is planned for this point, and returns its kind. */
  reach(caller: Caller, call: Call, side: Side): StoreFaultKind | undefined;
  note(caller: Caller, text: string): void;
}
