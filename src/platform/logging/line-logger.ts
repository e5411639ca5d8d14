/**
 * A line logger with a pluggable format. Lines that cannot be written are dropped, because logging
 * must never crash a member.
 */

import { isError } from '../../base/type-checks.ts';
import { type LineLevel, type LogLevel, levelledLogger } from '../../ports/levelled-logger.ts';
import type { LogFacts, Logger } from '../../ports/logger.ts';
import { writeToStandardError } from './standard-error.ts';

/** Options of a line logger. */
export interface LineLoggerOptions {
  /** `info` by default. */
  readonly level?: LogLevel;
  /** Receives each line, including its newline. Defaults to writing to stderr. */
  readonly write?: (line: string) => void;
  /** The wall clock; the system's by default. */
  readonly wallMs?: () => number;
}

/** Formats a line, without its newline. */
export type LineForm = (
  level: LineLevel,
  fields: LogFacts,
  message: string,
  wallMs: number,
) => string;

const notJson = '(not serializable)';

/** Makes a logger. */
export function lineLogger(options: LineLoggerOptions, form: LineForm): Logger {
  const write = options.write ?? writeToStandardError;
  const wallMs = options.wallMs ?? Date.now;
  return levelledLogger(options.level ?? 'info', (level, fields, message) => {
    try {
      write(`${form(level, fields, message, wallMs())}\n`);
    } catch {
      // Drop the line: the destination has failed.
    }
  });
}

/** Formats the fields as one JSON object, converting bigints, bytes and errors. */
export function jsonLine(info: LogFacts): string {
  try {
    return JSON.stringify(info, factOf);
  } catch {
    // A field has a cycle. The line must not be lost.
    const fields = Object.entries(info).map(([name, value]) => [name, serializable(value)]);
    return JSON.stringify(Object.fromEntries(fields), factOf);
  }
}

function serializable(value: unknown): unknown {
  try {
    JSON.stringify(value, factOf);
    return value;
  } catch {
    return notJson;
  }
}

function factOf(_name: string, value: unknown): unknown {
  if (typeof value === 'bigint') return String(value);
  if (value instanceof Uint8Array) return `${value.length} bytes`;
  if (!isError(value)) return value;
  const { name, message, code, stack, cause, errors } = Object(value);
  return { type: name, message, code, stack, cause, errors };
}
