/** The base of the built-in loggers: level filtering, bound fields, and errors without their secrets. */
import { loggable } from './log-fields.ts';
import type { LogFacts, Logger } from './logger.ts';

const ranks = { debug: 0, info: 1, warn: 2, error: 3, silent: 4 } as const;

/** The minimum level that is logged. */
export type LogLevel = keyof typeof ranks;

/** The level of a log line. */
export type LineLevel = Exclude<LogLevel, 'silent'>;

/** The loggers that clean their fields already. */
export const cleaningLoggers = new WeakSet<object>();

/** Creates a logger that passes lines of level `least` and above to `write`, with all fields. */
export function levelledLogger(
  least: LogLevel,
  write: (level: LineLevel, fields: LogFacts, message: string) => void,
): Logger {
  const withFields = (bound: LogFacts): Logger => {
    const writer =
      (level: LineLevel) =>
      (fields: LogFacts, message: string): void => {
        if (ranks[level] >= ranks[least]) write(level, loggable({ ...bound, ...fields }), message);
      };
    const logger: Logger = {
      debug: writer('debug'),
      info: writer('info'),
      warn: writer('warn'),
      error: writer('error'),
      child: (fields) => withFields({ ...bound, ...fields }),
    };
    cleaningLoggers.add(logger);
    return logger;
  };
  return withFields({});
}
