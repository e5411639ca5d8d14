/**
 * The default logger: JSON lines with pino's field names and level numbers, so pino's tools work.
 */

import type { Logger } from '../../ports/logger.ts';
import { jsonLine, type LineLoggerOptions, lineLogger } from './line-logger.ts';
import { useProcessWarnings } from './process-warnings.ts';

// Every entry point that has a default logger also reports warnings from calls that have no logger.
useProcessWarnings();

const numbers = { debug: 20, info: 30, warn: 40, error: 50 } as const;

/** Makes a logger. */
export function jsonLogger(options: LineLoggerOptions = {}): Logger {
  return lineLogger(options, (level, fields, msg, time) =>
    jsonLine({ level: numbers[level], time, ...fields, msg }),
  );
}
