/**
 * A machine's command may run several times, so a store call that it starts would be repeated, even for a
 * refused command. Every public method with an effect asks this guard first, directly or through
 * `Core.startCall` or `Core.startOperation`. `test/store/calls/public-methods.test.ts` enforces that.
 */
import { QuorateError } from '../../base/errors.ts';

/** The running command. Its first fault decides its outcome. */
interface Command {
  fault: unknown;
}

export class CommandGuard {
  /** Set while a command runs. */
  command: Command | undefined;

  get isInCommand(): boolean {
    return this.command !== undefined;
  }

  /** Fails the running command, and returns its error. */
  fail(): QuorateError {
    const text =
      'a command cannot call the store, because it may run several times: use `writes` from its third argument, or make the call before or after the command';
    const error = new QuorateError('read-only', text);
    this.command!.fault ??= error;
    return error;
  }

  /**
   * Fails the running command, and returns what takes the place of its call. That never settles: a
   * command cannot await it, and an unhandled rejection would end the process.
   */
  dropCall(): Promise<never> {
    this.fail();
    return new Promise(() => {});
  }
}
