/**
 * Forwards log lines to the configured logger, and retains recent ones in Serf's format for
 * `serf monitor`.
 */
import { printable } from '../base/printable.ts';
import type { Cancel } from '../ports/callbacks.ts';
import type { Clock } from '../ports/clock.ts';
import type { Logger } from '../ports/logger.ts';
import type { LogLevel } from '../swim/api.ts';

/** The number of recent lines retained. */
const linesMax = 512;

const ranks: Readonly<Record<LogLevel, number>> = { debug: 0, info: 1, warn: 2, error: 3 };
const labels: Readonly<Record<LogLevel, string>> = {
  debug: 'DEBUG',
  info: 'INFO',
  warn: 'WARN',
  error: 'ERR',
};

interface Line {
  readonly level: LogLevel;
  readonly wallMs: number;
  readonly message: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

/** Writes to a log and retains its most recent lines. */
export class LogTail {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #lines: Line[] = [];
  readonly #listeners = new Set<(line: Line) => void>();

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  write(level: LogLevel, message: string, fields: Readonly<Record<string, unknown>> = {}): void {
    this.#logger[level](fields, message);
    const line = { level, wallMs: this.#clock.wallMs(), message, fields };
    this.#lines.push(line);
    if (this.#lines.length > linesMax) this.#lines.shift();
    for (const listener of this.#listeners) listener(line);
  }

  /** Calls `listener` with the retained lines and all later ones at `level` or above. */
  follow(level: LogLevel, listener: (text: string) => void): Cancel {
    const pass = (line: Line): void => {
      if (ranks[line.level] >= ranks[level]) listener(format(line));
    };
    for (const line of this.#lines) pass(line);
    this.#listeners.add(pass);
    return () => {
      this.#listeners.delete(pass);
    };
  }
}

/** Lines are formatted on demand, because most are never read by a follower. */
function format({ level, wallMs, message, fields }: Line): string {
  const time = new Date(wallMs).toISOString().slice(0, 19);
  const timestamp = time.replaceAll('-', '/').replace('T', ' ');
  const rest = Object.entries(fields).map(([name, value]) => ` ${name}=${String(value)}`);
  return `${timestamp} [${labels[level]}] gossip: ${printable(`${message}${rest.join('')}`)}`;
}
