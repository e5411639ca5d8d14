/**
 * Logger: lines for people and for programs, in the shape of pino, so that a pino logger can be
 * given as it is. Facts go into the object, by name; the message is a constant text that can be
 * searched for. Secrets (passwords, tokens, keys, values of users) are never among the facts.
 */

/** The fields of a log line. Pass an `Error` as `err`. */
export type LogFacts = Readonly<Record<string, unknown>>;

/** A pino-style logger. Its methods must not throw. */
export interface Logger {
  /** Logs protocol details: many lines per second under load. */
  debug(facts: LogFacts, message: string): void;
  /** Logs notable events, such as elections and membership changes. */
  info(facts: LogFacts, message: string): void;
  /** Logs possible problems, such as a slow disk or an unreachable peer. */
  warn(facts: LogFacts, message: string): void;
  /** Logs failures that stop the member or prevent it from serving requests. */
  error(facts: LogFacts, message: string): void;
  /** Returns a logger that adds these fields to every line. */
  child(facts: LogFacts): Logger;
}

/** Says nothing. */
export const silentLogger: Logger = {
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: () => {},
  child: () => silentLogger,
};
