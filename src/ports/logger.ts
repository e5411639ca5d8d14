/**
 * The logger port, which a pino logger satisfies. Variable data goes into named fields, and the
 * message is a constant, searchable string. Never log passwords, tokens, keys or user values.
 */

/** The fields of a log line. Pass an `Error` as `err`. */
export type LogFacts = Readonly<Record<string, unknown>>;

/** A pino-style logger. Its methods must not throw. */
export interface Logger {
  /** Logs protocol details: many lines per second under load. */
  debug(fields: LogFacts, message: string): void;
  /** Logs notable events, such as elections and membership changes. */
  info(fields: LogFacts, message: string): void;
  /** Logs possible problems, such as a slow disk or an unreachable peer. */
  warn(fields: LogFacts, message: string): void;
  /** Logs failures that stop the member or prevent it from serving requests. */
  error(fields: LogFacts, message: string): void;
  /** Returns a logger that adds these fields to every line. */
  child(fields: LogFacts): Logger;
}

/** A logger that discards everything. */
export const silentLogger: Logger = {
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: () => {},
  child: () => silentLogger,
};
