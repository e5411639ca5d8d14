/** Adapts the loggers that applications have to the pino-style port. */
import { stringifyJson } from '../base/json.ts';
import { type LineLevel, levelledLogger } from './levelled-logger.ts';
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
  const logger = typeof given?.warn === 'function' ? adapted(given) : given;
  if (logger === given) return options as Options;
  return Object.setPrototypeOf({ ...options, logger }, Object.getPrototypeOf(options));
}

function adapted(given: Methods): Logger | Methods {
  const has = (...names: string[]) => names.every((name) => typeof given[name] === 'function');
  const isWinston = has('log', 'add', 'child');
  if (isWinston) {
    return levelledLogger('debug', (level, fields, message) => {
      // winston formats a line before it checks the level.
      if (given.isLevelEnabled?.(level) === false) return;
      given.log!({ ...withPlainError(fields), level, message });
    });
  }
  if (has('debug', 'info', 'error', 'child')) return given;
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

/** JSON leaves out an error's message and stack. */
function withPlainError(fields: LogFacts): LogFacts {
  const { message, code, stack } = Object(fields.err);
  return typeof message === 'string' ? { ...fields, err: { message, code, stack } } : fields;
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
