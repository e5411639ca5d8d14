/** Warnings for programs and logs written for release 0.1. Each is logged once per replica. */
import { type WarningLogger, warnOnce } from '../base/warnings.ts';

export class UpgradeWarnings {
  readonly #group: string;
  readonly #logger: WarningLogger | undefined;
  readonly #isLegacy: (() => boolean) | undefined;
  readonly #logged = new Set<string>();
  #skips = false;

  constructor(group: string, logger?: WarningLogger, isLegacy?: () => boolean) {
    this.#group = group;
    this.#logger = logger;
    this.#isLegacy = isLegacy;
  }

  /**
   * Warns that a migration changed a value copied from the previous version. A machine that sets
   * `prefill` has chosen whether values are copied, and gets no warning.
   */
  readonly prefillModified = (version: number, field: string): void => {
    this.#warn(
      { version, field },
      `the migration to version ${version} modifies \`${field}\`, which was pre-filled from the ` +
        'previous version. Set `prefill: false` on the machine if `migrate` expects the initial ' +
        'value, as in Quorate 0.1, or `prefill: true` if this is intended',
    );
  };

  /** Whether to skip a logged command that the machine lacks, as release 0.1 did. Warns if so. */
  readonly skipsCommand = (command: string): boolean => {
    this.#skips ||= this.#isLegacy?.() === true;
    if (!this.#skips) return false;
    this.#warn(
      { command },
      `the log contains the command \`${command}\`, which the machine no longer defines. It is ` +
        'skipped, as in Quorate 0.1. If it changed the state, restore the command and restart',
    );
    return true;
  };

  #warn(fields: object, message: string): void {
    if (this.#logged.has(message)) return;
    this.#logged.add(message);
    if (this.#logger === undefined) warnOnce(message);
    else this.#logger.warn({ group: this.#group, ...fields }, message);
  }
}
