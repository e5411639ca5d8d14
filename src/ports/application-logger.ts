/** Adapts the loggers that applications have to the pino-style port. */
import { stringifyJson } from '../base/json.ts';
import { cleaningLoggers, type LineLevel, levelledLogger } from './levelled-logger.ts';
import { loggable } from './log-fields.ts';
import type { LogFacts, Logger } from './logger.ts';

/** A logger that takes the message first: Nest's, winston or `console`. It also needs `warn`. */
export interface TextLogger {
  log(message: never, ...rest: never[]): unknown;
}

/** Options whose `logger` may also be Nest's, winston or `console`. */
export type WithAnyLogger<Options> = {
  [Name in keyof Options]: Name extends 'logger' ? Options[Name] | TextLogger : Options[Name];
};

type Methods = Partial<Record<string, (...args: unknown[]) => unknown>>;

/** Returns the options with a pino-style `logger`. A value that is no logger is left to their check. */
export function withAdaptedLogger<Options>(options: WithAnyLogger<Options>): Options {
  const given = Object(options).logger;
  if (typeof given?.warn !== 'function') return options as Options;
  const logger = adapted(given);
  if (logger === given) return options as Options;
  return Object.setPrototypeOf({ ...options, logger }, Object.getPrototypeOf(options));
}

function adapted(given: Methods): Logger {
  const has = (...names: string[]) => names.every((name) => typeof given[name] === 'function');
  const isWinston = has('log', 'add', 'child');
  if (isWinston) {
    return levelledLogger('debug', (level, fields, message) => {
      // winston formats a line before it checks the level.
      if (given.isLevelEnabled?.(level) === false) return;
      given.log!({ ...withPlainError(fields), level, message });
    });
  }
  if (has('debug', 'info', 'warn', 'error', 'child')) return cleaning(given as unknown as Logger);
  const methodOf = (level: LineLevel) =>
    [level, { debug: 'debug', info: 'log', warn: 'warn', error: 'warn' }[level]].find((name) =>
      has(name),
    );
  const write = (level: LineLevel, ...args: unknown[]): void => {
    const method = methodOf(level);
    if (method !== undefined) given[method]!(...args);
  };
  if (!has('log')) return levelledLogger('debug', write);
  // Nest and `console` print every level by default, and `debug` has many lines per second.
  return levelledLogger('info', (level, fields, message) => write(level, lineOf(fields, message)));
}

/** Unlike `levelledLogger`, it leaves levels and children to the application's logger. */
function cleaning(given: Logger): Logger {
  if (cleaningLoggers.has(given)) return given;
  const writer = (level: LineLevel) => (fields: LogFacts, message: string) => {
    // pino has this method, and `debug` has many lines per second.
    if (Object(given).isLevelEnabled?.(level) !== false) given[level](loggable(fields), message);
  };
  const logger: Logger = {
    debug: writer('debug'),
    info: writer('info'),
    warn: writer('warn'),
    error: writer('error'),
    child: (fields) => cleaning(given.child(loggable(fields))),
  };
  cleaningLoggers.add(logger);
  return logger;
}

/** JSON leaves out an error's message, stack and cause. */
function withPlainError(fields: LogFacts): LogFacts {
  const { name, message, code, stack, cause } = Object(fields.err);
  if (typeof message !== 'string') return fields;
  return { ...fields, err: { name, message, code, stack, cause: cause?.message || cause?.code } };
}

function lineOf(fields: LogFacts, message: string): string {
  const pairs = Object.entries(withPlainError(fields)).filter(([, value]) => value !== undefined);
  return [message, ...pairs.map(([name, value]) => `${name}=${textOf(value)}`)].join(' ');
}

function textOf(value: unknown): string {
  try {
    return typeof value === 'bigint' ? String(value) : stringifyJson(value);
  } catch {
    // A handler may throw anything, such as an object with a cycle.
    return '[not JSON]';
  }
}
