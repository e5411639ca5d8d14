/** A human-readable logger in Serf's format: time, level, message and fields. */
import { printable } from '../base/printable.ts';
import { type LineLevel, levelledLogger } from '../ports/levelled-logger.ts';
import type { Logger } from '../ports/logger.ts';

const labels = { debug: 'DEBUG', info: 'INFO', warn: 'WARN', error: 'ERR' } as const;

/** A logger that writes JSON lines. */
export function jsonLineLogger(least: LineLevel, write: (line: string) => void): Logger {
  return levelledLogger(least, (level, fields, message) => {
    const told = Object.entries(fields).map(([fact, value]) => [
      fact,
      value instanceof Error ? value.message : value,
    ]);
    const time = new Date().toISOString();
    write(JSON.stringify({ time, level, message, ...Object.fromEntries(told) }));
  });
}

/** Prints lines with `write`, which gets them without a line feed. */
export function textLogger(least: LineLevel, write: (line: string) => void): Logger {
  return levelledLogger(least, (level, fields, message) => {
    const time = new Date().toISOString().slice(0, 19).replaceAll('-', '/').replace('T', ' ');
    const rest = Object.entries(fields)
      .map(([fact, value]) => ` ${fact}=${value instanceof Error ? value.message : value}`)
      .join('');
    write(`${time} [${labels[level]}] ${printable(`${message}${rest}`)}`);
  });
}
