/** The base of the built-in loggers: level filtering and bound fields. */
import type { LogFacts, Logger } from './logger.ts';

const ranks = { debug: 0, info: 1, warn: 2, error: 3, silent: 4 } as const;

/** The minimum level that is logged. */
export type LogLevel = keyof typeof ranks;

/** The level of a log line. */
export type LineLevel = Exclude<LogLevel, 'silent'>;

/** Creates a logger that passes lines of level `least` and above to `write`, with all fields. */
export function levelledLogger(
  least: LogLevel,
  write: (level: LineLevel, fields: LogFacts, message: string) => void,
): Logger {
  const withFields = (bound: LogFacts): Logger => {
    const writer =
      (level: LineLevel) =>
      (fields: LogFacts, message: string): void => {
        if (ranks[level] >= ranks[least]) write(level, { ...bound, ...fields }, message);
      };
    return {
      debug: writer('debug'),
      info: writer('info'),
      warn: writer('warn'),
      error: writer('error'),
      child: (fields) => withFields({ ...bound, ...fields }),
    };
  };
  return withFields({});
}
