/** Makes a run's workload calls as clients would: at overlapping times, and again if a fault cuts one off, unless they give up. */
import { whenFired } from '../base/cancel-signal.ts';
import { hasCode, isQuorateError } from '../base/has-code.ts';
import { SeededRandom } from '../base/seeded-random.ts';
import { Refusal } from '../machine/refusal.ts';
import { brief } from '../platform/virtual/source-line.ts';
import { currentRequest } from '../platform/virtual/virtual-process.ts';
import { sleep } from '../ports/sleep.ts';
import type { Instance } from './instance.ts';
import type { WorkloadOutcome } from './options.ts';
import { cutMs } from './plans.ts';
import type { Stage } from './stage.ts';
import { isBug } from './verdict.ts';

type Outcome = WorkloadOutcome<unknown>;

const attemptsMax = 5;
/** A repeat comes before or after the takeover of a dead instance's work. */
const repeatDelaysMs = [50, 2_000, cutMs];
const spreadsMs = [10, 200, 3_000];

export class Clients {
  readonly outcomes: Outcome[] = [];
  /** The calls that have not ended. */
  readonly pending = new Set<number>();
  readonly #stage: Stage;

  constructor(stage: Stage) {
    this.#stage = stage;
  }

  /** Each instance gets its first call at the same moment, which is when races are likeliest. */
  start(calls: number): void {
    const stage = this.#stage;
    const seeds = stage.random.fork();
    const spreadMs = spreadsMs[seeds.below(spreadsMs.length)]!;
    for (let call = 0; call < calls; call++) {
      const random = seeds.fork();
      this.pending.add(call);
      const delayMs = call < stage.settings.instances ? 0 : random.below(spreadMs);
      stage.clock.after(delayMs, () => void this.#call(call, random));
    }
  }

  async #call(call: number, random: SeededRandom): Promise<void> {
    const stage = this.#stage;
    const seed = random.uint32();
    let instance: Instance | undefined;
    for (let attempt = 1; ; attempt++) {
      while (stage.running.length === 0) await sleep(stage.clock, 500);
      const others = stage.running.filter((each) => each !== instance);
      instance = others[call % others.length] ?? instance!;
      const { state } = await this.#attempt(instance, call, new SeededRandom(seed));
      if (state !== 'unknown' || attempt === attemptsMax || stage.givesUp(call)) break;
      await sleep(stage.clock, attempt * repeatDelaysMs[random.below(repeatDelaysMs.length)]!);
    }
    this.pending.delete(call);
  }

  #attempt(instance: Instance, call: number, random: SeededRandom): Promise<Outcome> {
    const stage = this.#stage;
    const startedMs = stage.clock.monotonicMs();
    const { promise, resolve } = Promise.withResolvers<Outcome>();
    const end = (outcome: Outcome, shown: unknown): void => {
      unlisten();
      instance.requests--;
      stage.note(
        instance,
        `workload call ${call} is ${outcome.state}: ${stage.trace && brief(shown)}`,
      );
      stage.settling.restart();
      this.outcomes.push(outcome);
      resolve(outcome);
    };
    const unlisten = whenFired([instance.killed], () => end({ call, state: 'unknown' }, 'cut off'));
    const confirm = (value: unknown): void => {
      if (instance.killed.aborted) return;
      const point = stage.begin(instance, 'confirmation', 'confirmation');
      if (instance.killed.aborted) return;
      end({ call, state: 'confirmed', value }, value);
      stage.reach(instance, point, 'after');
    };
    const fail = (error: unknown): void => {
      if (instance.killed.aborted) return;
      if (isBug(error)) stage.findings.threw('error', 'workload() threw', error);
      // Even a write that was certainly not applied may have followed one that was.
      const isDisturbed = instance.disturbedUntilMs >= startedMs && !(error instanceof Refusal);
      const isUnsure = hasCode(error, 'timeout') || (isQuorateError(error) && error.maybeApplied);
      end({ call, state: isDisturbed || isUnsure ? 'unknown' : 'rejected', error }, error);
    };
    const { app } = instance;
    instance.requests++;
    stage.note(instance, `workload call ${call} begins`);
    const serve = async () => stage.settings.workload({ app, random, call });
    instance.enter(() => currentRequest.run(call, serve)).then(confirm, fail);
    return promise;
  }
}
