/** The cluster and the instances of one run. It counts their calls, and injects the plan's faults. */
import { SeededRandom } from '../base/seeded-random.ts';
import { nextTurn } from '../platform/process/next-turn.ts';
import { brief } from '../platform/virtual/source-line.ts';
import { currentRequest, virtualProcess } from '../platform/virtual/virtual-process.ts';
import type { Cancel } from '../ports/callbacks.ts';
import { type Logger, silentLogger } from '../ports/logger.ts';
import { ManualClock } from '../store/backends/memory/manual-clock.ts';
import { MemoryBucket } from '../store/backends/memory/memory-bucket.ts';
import { MemoryCluster } from '../store/backends/memory/memory-cluster.ts';
import { Findings } from './findings.ts';
import { Instance } from './instance.ts';
import type { Settings, StoreFaultKind } from './options.ts';
import { type Call, type CallType, cutMs, type Fault, type Plan, type Side } from './plans.ts';
import type { Caller, Host, TraceEntry } from './roles.ts';
import { Settling } from './settling.ts';
import { SimulatedProcess } from './simulated-process.ts';

/** Just before a full hour, so that an hourly schedule runs too. */
const startMs = Date.UTC(2030, 0, 1, 11, 59);
/** How far a real bucket is behind, and how long an automatic recovery takes. */
const uploadAfterMs = 1_000;
const outageMs = 30_000;
const briefCutMs = 100;
/** It begins just before a renewal, so it costs the session. But it heals before a waiting write times out. */
const shortPartition = { forMs: 9_300, sessionLeftMs: 7_500 };
const drainMs = 5_000;

export class Stage implements Host {
  readonly settings: Settings;
  readonly clock = new ManualClock(startMs, nextTurn);
  readonly findings = new Findings();
  readonly random: SeededRandom;
  readonly bucket: MemoryBucket;
  readonly settling: Settling;
  readonly world: SimulatedProcess;
  /** Those that are not dead. */
  readonly instances = new Set<Instance>();
  readonly latencyMsMax: number;
  readonly cleanups: Cancel[] = [];
  readonly slowsPolling: boolean;
  hasSlowed = false;
  /** Computations on Node's threads, for which the clock waits. */
  readonly computations: Promise<unknown>[] = [];
  readonly calls: Call[] = [];
  readonly injected: Fault[] = [];
  readonly trace: TraceEntry[] | undefined;
  /** No recovery loses what the first instances set up. `check` meets no faults or delays. */
  phase: 'starting' | 'working' | 'checking' = 'starting';
  readonly #faults: readonly Fault[];
  readonly #occurrences = new Map<string, number>();
  #launched = 0;
  #isUploadDue = false;
  #outageEndsMs = Number.NEGATIVE_INFINITY;

  constructor(settings: Settings, plan: Plan, isTraced: boolean) {
    this.settings = settings;
    this.#faults = plan.faults;
    this.slowsPolling = plan.slowsPolling === true;
    this.trace = isTraced ? [] : undefined;
    this.random = new SeededRandom(plan.scenario);
    this.latencyMsMax = [2, 5, 20][this.random.below(3)]!;
    this.bucket = new MemoryBucket(new MemoryCluster(this.clock, this.#logger()), settings.recover);
    this.settling = new Settling(this.clock, settings.settleMs);
    this.world = new SimulatedProcess('a fake', this);
  }

  get isChecking(): boolean {
    return this.phase === 'checking';
  }

  get running(): Instance[] {
    return [...this.instances].filter(({ state }) => state === 'running');
  }

  launch(afterMs: number): void {
    this.settling.isBusyFor(afterMs);
    this.clock.after(afterMs, () => {
      if (this.#outageLeftMs >= 0) return this.launch(this.#outageLeftMs + 1);
      const instance = new Instance(`instance ${++this.#launched}`, this);
      this.instances.add(instance);
      instance.killed.subscribe(() => this.instances.delete(instance));
      if (this.#launched > this.settings.instances) this.note(instance, 'starts');
      instance.start();
    });
  }

  begin(
    instance: Caller,
    type: CallType,
    name: string,
    details?: string,
    statement?: string,
  ): Call {
    const occurrence = (this.#occurrences.get(name) ?? 0) + 1;
    const call = { type, name, occurrence, statement, request: currentRequest.getStore() };
    if (this.isChecking) return call;
    this.#occurrences.set(name, call.occurrence);
    this.calls.push(call);
    this.settling.noteCall(name);
    const text = details ? `${name}${details.startsWith('(') ? '' : ' '}${details}` : name;
    this.reach(instance, call, 'before', text);
    const isShown = this.trace !== undefined && (type !== 'timer' || !instance.isIdle);
    if (isShown && !instance.killed.aborted) this.note(instance, text);
    if (type === 'write') this.#uploadSoon();
    return call;
  }

  reach(instance: Caller, call: Call, side: Side, text = call.name): StoreFaultKind | undefined {
    const fault = this.#faults.find(
      (each) =>
        each.side === side &&
        each.call.name === call.name &&
        each.call.occurrence === call.occurrence,
    );
    if (fault === undefined || instance.killed.aborted || this.isChecking) return undefined;
    const { kind, isVariant } = fault;
    if (kind === 'recovery' && (this.phase === 'starting' || this.#outageLeftMs >= 0))
      return undefined;
    this.injected.push(fault);
    this.note(instance, `${kind} ${side} ${text}`, kind);
    this.settling.restart();
    if (kind === 'crash') instance.crash(isVariant ? cutMs : undefined);
    else if (kind === 'deploy') instance.deploy(isVariant ? drainMs : 0);
    else if (kind === 'recovery') this.#recover(isVariant && this.settings.recover === 'auto');
    else if (kind === 'partition' && isVariant)
      instance.cut(shortPartition.forMs, shortPartition.sessionLeftMs);
    else if (kind === 'partition') instance.cut(cutMs);
    else if (call.type === 'outside') instance.disturb(0);
    else instance.cut(isVariant ? briefCutMs : cutMs);
    return kind;
  }

  /** Call it before a client repeats a request. Once one has given up, all do. */
  givesUp(request: number): boolean {
    const fault = this.#faults.find(({ kind }) => kind === 'give-up');
    if (fault === undefined) return false;
    const isFirst = !this.injected.includes(fault);
    if (isFirst) this.injected.push(fault);
    const text = `give-up instead of repeating workload call ${request}`;
    this.note({ name: 'a client' }, text, isFirst ? fault.kind : undefined);
    return true;
  }

  note({ name }: { readonly name: string }, text: string, fault?: StoreFaultKind): void {
    this.trace?.push({ atMs: this.clock.monotonicMs(), who: name, text, fault });
  }

  get #outageLeftMs(): number {
    return this.#outageEndsMs - this.clock.monotonicMs();
  }

  #recover(hasSurvivors: boolean): void {
    this.#outageEndsMs = this.clock.monotonicMs() + outageMs;
    this.clock.after(outageMs, () => {
      this.note({ name: 'the store' }, 'recovers, without the writes that were not uploaded');
      this.bucket.recover();
    });
    for (const instance of [...this.instances]) {
      if (hasSurvivors && this.random.below(3) > 0) instance.cut(outageMs + 1);
      else instance.crash(outageMs + 1);
    }
  }

  #uploadSoon(): void {
    if (this.#isUploadDue) return;
    this.#isUploadDue = true;
    this.clock.after(uploadAfterMs, () => {
      this.#isUploadDue = false;
      if (this.#outageLeftMs < 0) this.bucket.upload();
    });
  }

  #logger(): Logger {
    const log = ({ err }: { err?: unknown }, text: string): void => {
      const who = (virtualProcess.getStore() as SimulatedProcess | undefined) ?? {
        name: 'the store',
      };
      this.note(who, `logs: ${text}${err === undefined ? '' : ` (${brief(err)})`}`);
    };
    const logger: Logger = { ...silentLogger, warn: log, error: log, child: () => logger };
    return this.trace ? logger : silentLogger;
  }
}
