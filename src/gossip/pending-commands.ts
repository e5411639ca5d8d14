/**
 * Tracks asynchronous commands to the gossip core by id. The core reports each as `done` exactly
 * once, unless the agent stops first.
 */
import type { GossipCommand, Outcome } from '../swim/api.ts';

interface Waiting {
  readonly settle: (outcome: Outcome) => void;
  readonly fail: (error: unknown) => void;
}

/** Assigns request ids to commands and tracks the callers waiting for them. */
export class PendingCommands {
  readonly #command: (command: GossipCommand) => void;
  readonly #waiting = new Map<number, Waiting>();
  #last = 0;

  /** @param command Sends a command to the core. It may throw. */
  constructor(command: (command: GossipCommand) => void) {
    this.#command = command;
  }

  /** Sends a command and returns its request id. If the core throws, no waiter stays registered. */
  open(command: (request: number) => GossipCommand, waiting: Waiting): number {
    const request = ++this.#last;
    this.#waiting.set(request, waiting);
    try {
      this.#command(command(request));
    } catch (error) {
      this.#waiting.delete(request);
      throw error;
    }
    return request;
  }

  /**
   * Sends a command and awaits its outcome. Aborting rejects the promise but does not stop the
   * command.
   */
  ask(command: (request: number) => GossipCommand, signal?: AbortSignal): Promise<Outcome> {
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      const end = (): void => signal?.removeEventListener('abort', abort);
      const request = this.open(command, {
        settle: (outcome) => {
          end();
          resolve(outcome);
        },
        fail: (error) => {
          end();
          reject(error);
        },
      });
      const abort = (): void => {
        this.forget(request);
        reject(signal?.reason);
      };
      signal?.addEventListener('abort', abort, { once: true });
    });
  }

  /** Delivers an outcome to its waiter. */
  settle(request: number, outcome: Outcome): void {
    const waiting = this.#waiting.get(request);
    this.#waiting.delete(request);
    waiting?.settle(outcome);
  }

  /** Removes a request's waiter. Returns false if there was none. */
  forget(request: number): boolean {
    return this.#waiting.delete(request);
  }

  /** Fails all pending requests when the agent stops. */
  failAll(error: unknown): void {
    const waiting = [...this.#waiting.values()];
    this.#waiting.clear();
    for (const each of waiting) each.fail(error);
  }
}
