/** Logs each problem of a definition once in a store, however many machines use that. */
import { warningsMax } from '../../base/warnings.ts';
import type { DefinitionFacts } from '../../machine/shape.ts';
import { describeError } from '../backends/calls/failures.ts';
import type { Core } from '../runtime/core.ts';
import { perStore } from '../runtime/per-store.ts';

const loggedBy = perStore(() => new WeakMap<DefinitionFacts, Set<string>>());

export class MachineLog {
  readonly #core: Core;
  readonly #machine: string;
  readonly #logged: Set<string>;

  constructor(core: Core, machine: string, definition: DefinitionFacts) {
    const ofStore = loggedBy(core);
    this.#logged = ofStore.get(definition) ?? new Set();
    ofStore.set(definition, this.#logged);
    this.#core = core;
    this.#machine = machine;
  }

  warn(text: string): void {
    if (this.#isNew(text)) this.#core.logger.warn({ machine: this.#machine }, text);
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
