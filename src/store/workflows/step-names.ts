/** Numbers the calls of one attempt by kind and name, which is how a replay finds their records. */
import { QuorateError } from '../../base/errors.ts';
import { stepsMax } from '../../primitives/queue/journal.ts';
import { escaped } from '../key-layout.ts';
import type { Contender, RaceTracker } from './race-tracker.ts';
import type { StepRecords } from './step-records.ts';

/** The journal records a child as a step, and a sleep until a date as a sleep. */
const recordedAs = {
  step: 'step',
  child: 'step',
  sleep: 'sleep',
  date: 'sleep',
  wait: 'wait',
} as const;
export type CallKind = keyof typeof recordedAs;

export class StepNames {
  readonly #races: RaceTracker;
  readonly #records: StepRecords;
  readonly #occurrences = new Map<string, number>();
  /** By name: the latest step, until it returns. */
  readonly #named = new Map<string, Contender>();

  constructor(races: RaceTracker, records: StepRecords) {
    this.#races = races;
    this.#records = records;
  }

  /** @throws QuorateError `invalid-name`, `step-limit` */
  begin(callKind: CallKind, name: string): Contender {
    const kind = recordedAs[callKind];
    const isExclusive = callKind === 'step';
    const twin = isExclusive ? this.#named.get(name) : undefined;
    if (
      twin !== undefined &&
      twin.returnedAt === undefined &&
      !this.#races.hasLost(twin) &&
      this.#races.rejectedBy(twin) === undefined
    ) {
      throw new QuorateError(
        'invalid-name',
        `step "${name}" is already running: give parallel steps distinct names`,
      );
    }
    const counter = `${kind}/${escaped(name)}`;
    const ref = { kind, name, occurrence: this.#occurrences.get(counter) ?? 0 };
    this.#occurrences.set(counter, ref.occurrence + 1);
    if (this.#records.get(ref) === undefined && ++this.#records.count > stepsMax) {
      throw new QuorateError(
        'step-limit',
        `step "${name}" exceeds the maximum of ${stepsMax} steps in one item: continue in a new item`,
      );
    }
    const contender = this.#races.begin(ref);
    if (isExclusive) this.#named.set(name, contender);
    return contender;
  }
}
