/**
 * Generates small programs as data, so that every release runs the same one. Each step is followed by a pause
 * that ends off the handlers' whole seconds, so no result depends on how soon a release starts a job.
 */
import { SeededRandom } from '../../../src/base/seeded-random.ts';

export const dayMs = 86_400_000;
export const subjects = [
  'keys',
  'locks',
  'queues',
  'workflows',
  'events',
  'successors',
  'machines',
] as const;
export type Subject = (typeof subjects)[number];

export interface Step {
  readonly action: string;
  /** A key, a lock or an item. */
  readonly id: string;
  readonly value: number;
  readonly options: Record<string, unknown>;
  readonly pauseMs: number;
}

export interface Program {
  readonly subject: Subject;
  readonly options: Record<string, unknown>;
  /** For `events` and `successors`: how they are sent. */
  readonly form: 'transaction' | 'sendOrStart';
  readonly steps: readonly Step[];
}

const keep = [{ count: 0 }, { count: 1 }, { ageMs: 60_000 }, { ageMs: dayMs / 2 }];
const itemActions = 'push push push push get cancel retry discard pause resume purge';
/** A repeated action is more likely. */
const actions: Record<Subject, string> = {
  keys: 'put put get delete swap move count limit list',
  locks: 'lock lock lock try once once abort',
  queues: itemActions,
  workflows: `${itemActions} send send`,
  events: 'add add add add get get cancel mute unmute unmute break mend mend',
  successors: 'add add add add get retry discard',
  machines: 'deposit deposit withdraw withdraw order balance',
};

export function generate(subject: Subject, seed: number): Program {
  const random = new SeededRandom(seed);
  const pick = <Value>(...values: Value[]): Value => values[random.below(values.length)]!;
  const maybe = <Value>(...values: Value[]) => (random.below(2) ? pick(...values) : undefined);
  const defined = (options: object) => JSON.parse(JSON.stringify(options));
  const optionsOf: Record<Subject, () => object> = {
    keys: () => ({ ttlMs: maybe(5_000, 600_000, dayMs) }),
    locks: () => ({ holdMs: pick(0, 2_000, 20_000) }),
    queues: () => ({
      ifExists: maybe('replace', 'replace-finished', 'throw'),
      delayMs: maybe(5_000, dayMs / 2),
      priority: maybe(-1, 1),
    }),
    workflows: () => ({ ifExists: maybe('replace', 'replace-finished') }),
    events: () => ({ count: pick(1, 1, 1, 2) }),
    successors: () => ({ idempotencyKey: maybe('one', 'two', 'three') }),
    machines: () => ({ idempotencyKey: maybe('one', 'two') }),
  };
  const steps: Step[] = Array.from({ length: 30 }, () => ({
    action: pick(...actions[subject].split(' ')),
    id: subject === 'events' ? 'a' : pick('a', 'b', 'c'),
    value: random.below(8),
    options: defined(optionsOf[subject]()),
    pauseMs: pick(0, 0, 0, 3_000, 30_000, 700_000) + 103,
  }));
  const first = steps[0]!;
  const lateAt = 10 + random.below(15);
  steps.splice(lateAt, 0, { ...first, action: 'wait', pauseMs: pick(dayMs, 2 * dayMs) + 103 });
  if (subject === 'events' && seed % 4 === 0) {
    const burst = { ...first, action: 'add', options: { count: 400 }, pauseMs: 30_103 };
    steps.push({ ...burst, action: 'mute' }, burst, burst, burst);
  }
  const options = {
    attempts: pick(1, 2),
    retryMs: 2_000,
    jitter: 0,
    keepCompleted: maybe(...keep),
    // Release 0.7 ignores it for these runs, which the `events` programs cover.
    keepFailed: subject === 'successors' ? undefined : maybe(...keep),
  };
  const form = seed % 3 === 0 ? 'sendOrStart' : 'transaction';
  return { subject, options: defined(options), form, steps };
}
