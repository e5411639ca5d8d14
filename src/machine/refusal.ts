/** The error that rejects a command with an application-defined code. */
import { has } from '../base/prototypes.ts';

/** Options of the {@link Refusal} constructor. */
export interface RefusalFacts {
  /** Structured data that is sent to the caller and must be serializable. Default: none. */
  readonly details?: Readonly<Record<string, unknown>>;
  /** The underlying error. It is visible only where the command ran. Default: none. */
  readonly cause?: unknown;
}

/**
 * The error with which a command is rejected. A command that throws one is rolled back, and its
 * local or remote caller receives it. A bug, such as a `TypeError`, never becomes one.
 *
 * @example
 * ```ts
 * import { Refusal } from 'quorate';
 *
 * export function withdraw(balance: bigint, amount: bigint): bigint {
 *   if (amount > balance) throw new Refusal('insufficient-funds', `there are only ${balance}`);
 *   return balance - amount;
 * }
 * ```
 */
export class Refusal extends Error {
  override readonly name = 'Refusal';
  /** A stable, machine-readable code. */
  readonly code: string;
  readonly details: Readonly<Record<string, unknown>>;

  constructor(code: string, message: string, info: RefusalFacts = {}) {
    super(message, has(info, 'cause') ? { cause: info.cause } : undefined);
    this.code = code;
    this.details = (has(info, 'details') ? info.details : undefined) ?? {};
  }
}
