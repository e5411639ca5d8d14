/**
 * The logger of `quorate serve`: JSON lines with zap's field names, as in etcd 3.4 and later, so
 * existing log tooling works.
 */

import { isError } from '../../base/type-checks.ts';
import type { Logger } from '../../ports/logger.ts';
import { jsonLine, type LineLoggerOptions, lineLogger } from './line-logger.ts';

/** Makes a logger. */
export function zapLogger(options: LineLoggerOptions = {}): Logger {
  return lineLogger(options, (level, { err: error, ...fields }, msg, wallMs) =>
    jsonLine({
      level,
      // Pad to microseconds, which this clock does not provide.
      ts: new Date(wallMs).toISOString().replace('Z', '000Z'),
      caller: callerOf(new Error()),
      msg,
      ...fields,
      ...(error === undefined ? {} : { error: textOf(error) }),
    }),
  );
}

function textOf(error: unknown): string {
  if (!isError(error)) return String(error);
  return isError(error.cause) ? `${error.message}: ${error.cause.message}` : error.message;
}

/**
 * The caller in zap's format: folder, file and line. It is on the stack's fifth line, or on the
 * next one if the console's timeline wraps the logger.
 */
function callerOf({ stack = '' }: Error): string {
  const line = stack.split('\n').find((each, at) => at >= 4 && !each.includes('recordedLine'));
  const match = /([^/\\]+[/\\][^/\\]+:\d+):\d+\)?$/.exec(line ?? '');
  return match?.[1] ?? 'quorate';
}
