/** A human-readable logger in Serf's format: time, level, message and fields. */
import { printable } from '../base/printable.ts';
import { type LineLevel, levelledLogger } from '../ports/levelled-logger.ts';
import type { Logger } from '../ports/logger.ts';

const labels = { debug: 'DEBUG', info: 'INFO', warn: 'WARN', error: 'ERR' } as const;

/** A logger that writes JSON lines. */
export function jsonLineLogger(minLevel: LineLevel, write: (line: string) => void): Logger {
  return levelledLogger(minLevel, (level, fields, message) => {
    const entries = Object.entries(fields).map(([name, value]) => [
      name,
      value instanceof Error ? value.message : value,
    ]);
    const time = new Date().toISOString();
    write(JSON.stringify({ time, level, message, ...Object.fromEntries(entries) }));
  });
}

/** A logger that writes text lines. `write` receives each line without a line feed. */
export function textLogger(minLevel: LineLevel, write: (line: string) => void): Logger {
  return levelledLogger(minLevel, (level, fields, message) => {
    const time = new Date().toISOString().slice(0, 19).replaceAll('-', '/').replace('T', ' ');
    const rest = Object.entries(fields)
      .map(([name, value]) => ` ${name}=${value instanceof Error ? value.message : value}`)
      .join('');
    write(`${time} [${labels[level]}] ${printable(`${message}${rest}`)}`);
  });
}
