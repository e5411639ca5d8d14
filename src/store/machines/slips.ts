/**
 * Reports mistakes in the use of one handle. Released programs may rely on them being accepted, so only a
 * strict machine rejects them. A store logs each one once for a definition, however many machines use that.
 */

import { warningsMax } from '../../base/warnings.ts';
import type { DefinitionFacts } from '../../machine/shape.ts';
import { describeError } from '../backends/calls/failures.ts';
import type { Core } from '../runtime/core.ts';
import { perStore } from '../runtime/per-store.ts';

/** Without `strict`, the first runs of each command are checked, and then a sample. */
const sampling = { first: 64, oneIn: 64 };
const loggedBy = perStore(() => new WeakMap<DefinitionFacts, Set<string>>());

export class Slips {
  readonly isStrict: boolean;
  readonly #core: Core;
  readonly #machine: string;
  readonly #logged: Set<string>;
  readonly #runs = new Map<string, number>();

  constructor(core: Core, machine: string, definition: DefinitionFacts & { isStrict: boolean }) {
    const ofStore = loggedBy(core);
    this.#logged = ofStore.get(definition) ?? new Set();
    ofStore.set(definition, this.#logged);
    this.isStrict = definition.isStrict;
    this.#core = core;
    this.#machine = machine;
  }

  /** Whether this run of a command gets the checks that cost time. */
  samples(command: string): boolean {
    if (this.isStrict) return true;
    const runs = this.#runs.get(command) ?? 0;
    this.#runs.set(command, runs + 1);
    return runs < sampling.first || runs % sampling.oneIn === 0;
  }

  /** Warns about an error that a strict machine would throw. */
  tolerate({ message }: Error): void {
    this.warn(`${message}. With machine({ strict: true }), this is an error`);
  }

  warn(text: string): void {
    if (!this.#isNew(text)) return;
    // Later, because a logger that calls the store would fail the running command.
    void Promise.resolve().then(() => this.#core.logger.warn({ machine: this.#machine }, text));
  }

  /** Logs once for each place that throws. Messages often contain the input, so they do not count. */
  logBug(command: string, err: unknown): void {
    const place = /^\s+at .*/m.exec(describeError(err).stack ?? '')?.[0];
    if (!this.#isNew(`${command}\n${place}`)) return;
    this.#core.logger.error(
      { err, machine: this.#machine, command },
      "a machine's command threw an error that is not a Refusal, and changed nothing",
    );
  }

  #isNew(topic: string): boolean {
    if (this.#logged.has(topic) || this.#logged.size >= warningsMax) return false;
    this.#logged.add(topic);
    return true;
  }
}
