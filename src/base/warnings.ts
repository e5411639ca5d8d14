/** Warnings about how the API is called. Each distinct message is reported once per process. */
import { shortened } from './quoting.ts';

/** The part of a logger that warnings need. */
export interface WarningLogger {
  warn(fields: Readonly<Record<string, unknown>>, message: string): void;
}

/** Bounds memory and noise when a program passes objects with generated keys. */
export const warningsMax = 1000;

const charactersMax = 2_000;
const reported = new Set<string>();
let handler: ((message: string) => void) | undefined;
const pending: string[] = [];

/** Reports to `logger` if there is one, otherwise to the platform's handler. */
export function warnOnce(text: string, logger?: WarningLogger): void {
  const message = shortened(text, charactersMax);
  if (reported.has(message) || reported.size >= warningsMax) return;
  reported.add(message);
  if (logger !== undefined) logger.warn({}, message);
  else if (handler !== undefined) handler(message);
  else pending.push(message);
}

/** Set by the platform, because this layer does no I/O. Earlier warnings are delivered now. */
export function setWarningHandler(handle: (message: string) => void): void {
  handler = handle;
  for (const message of pending.splice(0)) handle(message);
}

/** Lets every warning be reported again, for tests that share a process. */
export function forgetWarnings(): void {
  reported.clear();
}
