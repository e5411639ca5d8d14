/** The work behind one call of a handler: running a step's attempt, and recording its outcome. */

import { wireDuration } from '../../base/check-number.ts';
import { QuorateError } from '../../base/errors.ts';
import { shortened } from '../../base/quoting.ts';
import { shortLived } from '../../base/short-lived.ts';
import type { LateStep } from '../../primitives/queue/wind-down.ts';
import { type Step, type StepRef, stepResultSizeMax } from '../../primitives/workflow/journal.ts';
import { unstorableText } from '../../primitives/workflow/step-record.ts';
import { recordResult, recordStep, rivalsMax } from '../../primitives/workflow/steps.ts';
import {
  failStep,
  invokeChild,
  postponeStep,
  startStep,
  stopStep,
} from '../../primitives/workflow/workflow-steps.ts';
import { hasCode } from '../backends/calls/failures.ts';
import { originOf } from '../items/held-item.ts';
import { isPermanent } from '../items/item-run.ts';
import { hasPushes } from '../items/push-backups.ts';
import { recordFailure } from '../items/recorded-failure.ts';
import { OutputWriter } from '../output/output-writer.ts';
import { HandlerSignal, logVoid } from '../runtime/handler-signal.ts';
import { traceStep } from '../runtime/tracing.ts';
import { jsonText } from '../values/formats.ts';
import { whileStoring } from '../values/unreadable.ts';
import { DerivedIds, type Origin } from '../writes/derived-ids.ts';
import { type PreparedPush, WriteBuffer } from '../writes/write-buffer.ts';
import type { Call } from './branch.ts';
import { exactText, markedText, plainText } from './exact-result.ts';
import type { MapLists } from './map-lists.ts';
import type { Attempt, StepCallbacks, StepWork } from './step-callbacks.ts';
import type { StepCommands } from './step-commands.ts';
import type { HostLink } from './step-host.ts';
import type { StepPolicy } from './step-policy.ts';
import type { StepRecords } from './step-records.ts';
import { mustRunAlone, StepTurns } from './step-turns.ts';

interface Parts {
  readonly link: HostLink;
  readonly commands: StepCommands;
  readonly callbacks: StepCallbacks;
  readonly records: StepRecords;
  readonly mapLists: MapLists;
}

interface Start {
  /** The step is among the first after a crash. */
  readonly mayHaveCrashed: boolean;
  readonly recordsStart: boolean;
}

/** Its methods resolve to undefined if the call was interrupted or dismissed, or the claim has ended. */
export class StepCalls {
  /** The attempts that ended but could not be recorded, because the run was interrupted. */
  readonly late: LateStep[] = [];
  /** Whether the work of one of those may have been done. */
  hasLateEffects = false;
  /** The steps that were dismissed while they ran. */
  readonly dismissed = new Set<Call>();
  /** The handler has returned, so no attempt starts any more. */
  isOver = false;
  readonly turns = new StepTurns();
  /** The waits that begin in races in this tick. The first command names them all. */
  readonly #rivals: StepRef[] = [];
  readonly #link: HostLink;
  readonly #commands: StepCommands;
  readonly #callbacks: StepCallbacks;
  readonly #records: StepRecords;
  readonly #mapLists: MapLists;

  constructor({ link, commands, callbacks, records, mapLists }: Parts) {
    this.#mapLists = mapLists;
    this.#link = link;
    this.#commands = commands;
    this.#callbacks = callbacks;
    this.#records = records;
  }

  /** Whether a recorded step is still waiting, so that replaying it needs no command. */
  isPending(step: Step | undefined): step is Step {
    if (step === undefined || step.endedMs !== undefined) return false;
    const dueMs = step.wakeMs ?? step.retryAtMs;
    if (dueMs !== undefined) return dueMs > this.#commands.nowMs;
    return step.kind === 'wait' || (step.child !== undefined && !step.child.isDetached);
  }

  /** A step of a plain queue: an error goes to the handler, and is not recorded. */
  runOnce(call: Call, work: StepWork): Promise<Step | undefined> {
    const attempt = this.#newAttempt(call, this.#link.host.attempt, undefined);
    return traceStep(call.ref, () => this.#execute(attempt, work));
  }

  /** One attempt of a workflow's step, unless its backoff goes on or a crash has used its last attempt. */
  async attempt(
    call: Call,
    work: StepWork,
    policy: StepPolicy,
    start: Start,
  ): Promise<Step | undefined> {
    const { host } = this.#link;
    const { mayHaveCrashed, recordsStart } = start;
    const { attempts } = policy;
    const records = this.#records;
    const isSuspect = mayHaveCrashed && !recordsStart;
    const turn = this.turns.enter(
      call,
      mustRunAlone(records.get(call.key), policy, records.header, isSuspect),
    );
    try {
      if (turn !== undefined) {
        await turn;
        if (this.#isStopped(call)) return undefined;
      }
      const storing = this.#mapLists.before(call);
      if (storing !== undefined) {
        await storing;
        if (this.#isStopped(call)) return undefined;
      }
      const extending = policy.isRenewable ? undefined : host.extendClaim(policy.timeoutMs);
      if (extending !== undefined) {
        await extending;
        if (this.#isStopped(call)) return undefined;
      }
      let failures = 0;
      if (recordsStart || mayHaveCrashed || attempts === 1 || this.#records.get(call.key)) {
        const args = { attempts, crashes: policy.crashes || undefined, isSuspect };
        const step = await this.#commands.about(call, 'start a step', startStep, args, {
          starts: true,
        });
        if (step?.token !== host.claim.token || step.order !== undefined) return step;
        this.#records.set(step, call.key);
        if (this.#isStopped(call)) return undefined;
        failures = step.failures ?? 0;
      }
      const attempt = this.#newAttempt(call, failures + 1, policy);
      const startedMs = host.context.core.clock.monotonicMs();
      try {
        return await traceStep(call.ref, () => this.#execute(attempt, work));
      } catch (error) {
        return await this.#fail(attempt, policy, error, startedMs);
      }
    } finally {
      this.turns.leave(call);
    }
  }

  #isStopped({ branch }: Call): boolean {
    return this.isOver || this.#link.host.aborted || branch.lostAt !== undefined;
  }

  /** Records a final failure for a step that is no longer needed, and cancels its child. */
  stop(call: Call, stoppedBy: number): Promise<Step | undefined> {
    return this.#commands.about(call, 'stop a step', stopStep, { stoppedBy });
  }

  /** Starts a sleep or wait, or checks whether it has ended. */
  async pause(call: Call, durationMs: number | undefined): Promise<Step | undefined> {
    const { ref, branch, key, supersedes } = call;
    // A later occurrence may have to take over the event of a wait that it supersedes.
    const isRival =
      branch.isRacing && ref.kind === 'wait' && ref.occurrence === 0 && !this.#records.get(key);
    if (isRival) this.#rivals.push(ref);
    if (branch.isRacing) await undefined;
    const rivals = this.#rivals.splice(0).slice(0, rivalsMax);
    const args = {
      durationMs,
      supersedes: supersedes?.length ? supersedes : undefined,
      rivals: rivals.length > 1 ? rivals : undefined,
    };
    // A rival may have an event already, so the race needs its record even if it has lost meanwhile.
    return this.#commands.about(call, 'record a step', recordStep, args, { starts: !isRival });
  }

  /**
   * Pushes a child. A rejected push is recorded as the step's failure. Otherwise a replay could
   * push the child after the handler had already handled the error.
   */
  async invoke(call: Call, prepare: () => PreparedPush, value: unknown): Promise<Step | undefined> {
    try {
      const { push, body } = new DerivedIds().apply(this.#originOf(call), prepare(), value);
      const sameChild = this.#records.keys?.steps[call.key]?.child;
      if (sameChild !== undefined && !push.chosen) Object.assign(push, { id: sameChild });
      const options = { blobs: [await body], starts: true, pushes: true };
      const storing = this.#mapLists.before(call);
      if (storing !== undefined) await storing;
      if (call.branch.lostAt !== undefined) return undefined;
      return await this.#commands.about(
        call,
        'push a child',
        invokeChild,
        { child: push },
        options,
      );
    } catch (error) {
      const args = { attempt: 1, failure: recordFailure(error), durationMs: 0 };
      return this.#commands.about(call, 'record a failed step', failStep, args);
    }
  }

  #originOf({ key }: Call): Origin | undefined {
    return originOf(this.#link.host, key, this.#records.keys?.steps[key]?.cuts);
  }

  #newAttempt(call: Call, number: number, policy: StepPolicy | undefined): Attempt {
    const { host } = this.#link;
    host.output?.writerOf(call)?.giveUp();
    const buffer = new WriteBuffer(host.context.core);
    buffer.origin = shortLived(() => this.#originOf(call));
    const signal = new HandlerSignal(host.context.core.clock);
    return { call, number, policy, buffer, signal, writer: new OutputWriter(host, call) };
  }

  async #fail(
    { call, number: attempt, cutOff, wasAborted, writer }: Attempt,
    policy: StepPolicy,
    err: unknown,
    startedMs: number,
  ): Promise<Step | undefined> {
    const { context, logFields } = this.#link.host;
    const { core, name, jitter } = context;
    const hasLost = call.branch.lostAt !== undefined;
    // The race ends a loser's step, so that a retry of the race runs it again.
    const isFinal =
      hasCode(err, 'step-limit') || (!hasLost && (attempt >= policy.attempts || isPermanent(err)));
    // Recording the failure needs the space that its chunks take.
    if (!isFinal || hasCode(err, 'no-space')) writer.giveUp();
    if (!hasLost || cutOff !== undefined) {
      const fields = { err, ...logFields, step: call.ref.name, attempt };
      core.logger.warn(
        fields,
        isFinal || hasLost ? 'a step failed' : 'a step failed and will be retried',
      );
      core.failedAttempts.set(name, (core.failedAttempts.get(name) ?? 0) + 1);
    }
    const failure = recordFailure(err);
    const durationMs = wireDuration(core.clock.monotonicMs() - startedMs);
    const step = await this.#commands.about(call, 'record a failed step', failStep, {
      attempt,
      failure,
      durationMs,
      retryMs: isFinal ? undefined : policy.retryMs,
      jitter: jitter * core.client.backend.random.fraction(),
      backoff: policy.backoff,
      isCutOff: ((cutOff === 'timeout' || wasAborted) && call.branch.isRacing) || undefined,
    });
    if (step === undefined)
      this.#noteLate(call, { durationMs, failure }, cutOff !== undefined || wasAborted === true);
    return step;
  }

  async #execute(attempt: Attempt, work: StepWork): Promise<Step | undefined> {
    const { host } = this.#link;
    const { context, id } = host;
    const { core, name } = context;
    const { call, buffer, writer } = attempt;
    // A generation is part of the step's key.
    const backingUp =
      host.details.generation === undefined ? undefined : this.#commands.whenBackedUp();
    if (backingUp !== undefined && (!(await backingUp) || this.#isStopped(call))) return undefined;
    const startedMs = core.clock.monotonicMs();
    const elapsedMs = (): number => wireDuration(core.clock.monotonicMs() - startedMs);
    let value: unknown;
    try {
      value = await this.#callbacks.run(attempt, work);
      if (attempt.isVoid && attempt.postponeMs === undefined) throw host.abortReason;
      if (attempt.postponeMs === undefined && writer.needsFlush) await writer.flush();
    } catch (err) {
      if (attempt.cutOff === 'dismissed') return void this.dismissed.add(call);
      if (host.aborted) {
        const fields = { err, queue: name, id, step: call.ref.name };
        if (attempt.signal.interruption) logVoid(core.logger, fields, 'a step', attempt.signal);
        else core.logger.info(fields, 'a step was interrupted');
        if (attempt.signal.interruption && attempt.postponeMs !== undefined)
          return this.#postpone(call, attempt.postponeMs, true);
        this.#noteInterrupted(call);
        const late = { durationMs: elapsedMs(), failure: recordFailure(err) };
        return void this.#noteLate(call, late, true);
      }
      if (attempt.postponeMs === undefined || attempt.cutOff !== undefined || attempt.wasAborted)
        throw err;
    }
    if (attempt.postponeMs !== undefined) {
      writer.giveUp();
      // It may only have caught the abort of a request that took effect.
      if (attempt.wasAborted)
        throw new QuorateError(
          'aborted',
          `step "${call.ref.name}" was postponed after its branch had lost a race`,
        );
      return this.#postpone(call, attempt.postponeMs, attempt.isDoubtful || host.aborted);
    }
    const { result, exact } =
      value === undefined ? noResult : whileStoring(() => this.#resultTexts(attempt, value));
    const writes = buffer.size === 0 ? undefined : await buffer.encode();
    const durationMs = elapsedMs();
    const isPlain =
      (exact ?? writes ?? call.caught ?? call.ref.branch ?? call.beside ?? host.output) ===
      undefined;
    let step: Step | undefined;
    if (isPlain) step = await this.#recordResult(call.ref, durationMs, result);
    else {
      const { claim } = host.output ?? host;
      const args = { claim, durationMs, result, exact, changes: writes?.changes };
      step = await this.#commands.about(call, 'record a step', recordStep, args, {
        blobs: writes?.blobs,
        pushes: hasPushes(writes?.changes),
      });
      if (step !== undefined && step.failure === undefined) {
        writer.keep();
        // Returns only what was recorded, so that a replay sees the same.
        step = { ...step, result, exact: step.exact === '' ? exact : step.exact };
      }
    }
    if (step === undefined) this.#noteLate(call, { durationMs, result }, true);
    return step;
  }

  /** @throws QuorateError `step-limit` below level 0.9. It is permanent, because a retry would repeat the effect. */
  #resultTexts(attempt: Attempt, value: unknown): ResultTexts {
    const isExact = this.#link.host.context.core.executor.cluster.has('exact-results');
    const subject = `the result of step "${attempt.call.ref.name}"`;
    let result: string;
    try {
      result = isExact ? plainText(value) : jsonText(value);
    } catch (cause) {
      const reason = shortened(String(Object(cause).message), 1_024);
      const text = `${subject} is not JSON: return only the fields that you need (${reason})`;
      if (isExact) return { result: undefined, exact: unstorableText(text) };
      throw new QuorateError('step-limit', text, { cause });
    }
    if (result.length <= stepResultSizeMax) return this.#withExact(attempt, value, result);
    const text = `${subject} has ${result.length} characters of JSON, and the limit is ${stepResultSizeMax}: store it under a key and return the key`;
    if (isExact) return { result: undefined, exact: unstorableText(text) };
    throw new QuorateError('step-limit', text);
  }

  /** Never throws: the step's work is done. The JSON is left out if a request cannot hold both forms. */
  #withExact({ call, buffer }: Attempt, value: unknown, json: string): ResultTexts {
    const { cluster } = this.#link.host.context.core.executor;
    // A character can take three bytes, and the command needs some room too.
    const roomLength = (cluster.requestBytesMax - buffer.addedBytes) / 4;
    // The type tags must not push a result that is within the limit over it.
    const lengthMax = Math.min(stepResultSizeMax + json.length, Math.floor(roomLength));
    let exact: string | undefined;
    try {
      exact = exactText(value, lengthMax, call.ref.name);
    } catch (cause) {
      const reason = shortened(String(Object(cause).message), 1_024);
      exact = unstorableText(
        `the result of step "${call.ref.name}" cannot be kept with its maps, sets and bytes: return less (${reason})`,
      );
    }
    const subject = "keeping the maps, sets, bytes and NaN in a step's result";
    if (exact === undefined) return { result: json, exact };
    if (!cluster.mayUse('exact-results', subject))
      return { result: markedText(value, call.ref.name), exact: undefined };
    return { result: json.length + exact.length <= roomLength ? json : undefined, exact };
  }

  async #postpone(call: Call, delayMs: number, mayBeDone = false): Promise<Step | undefined> {
    const isDoubtful = (mayBeDone && call.branch.isRacing) || undefined;
    return this.#commands.about(call, 'postpone a step', postponeStep, { delayMs, isDoubtful });
  }

  /** A first attempt has no record. Changed code must see that this step had begun. */
  #noteInterrupted(call: Call): void {
    const { context, id } = this.#link.host;
    if (!context.workflow || this.#records.get(call.key)) return;
    this.#postpone(call, 0).catch((err: unknown) =>
      context.core.logger.warn(
        { err, queue: context.name, id },
        'could not record an interrupted step',
      ),
    );
  }

  #noteLate({ ref }: Call, outcome: Omit<LateStep, 'step'>, hasEffect: boolean): void {
    this.late.push({ step: ref, ...outcome });
    this.hasLateEffects ||= hasEffect;
  }

  async #recordResult(
    { kind, name, occurrence }: StepRef,
    durationMs: number,
    result: string | undefined,
  ): Promise<Step | undefined> {
    const { context, claim } = this.#link.host;
    const { core, queue } = context;
    const args = [
      queue,
      claim.id,
      claim.token,
      name,
      occurrence,
      durationMs,
      result ?? '',
    ] as const;
    const reply = await this.#commands.change('record a step', () =>
      core.executor.run(recordResult, args),
    );
    if (reply === undefined) return undefined;
    const { value: order, nowMs } = reply;
    if (typeof order !== 'number') return order;
    return { kind, name, occurrence, startedMs: nowMs - durationMs, endedMs: nowMs, order, result };
  }
}

const noResult: ResultTexts = { result: undefined, exact: undefined };

interface ResultTexts {
  readonly result: string | undefined;
  readonly exact: string | undefined;
}
