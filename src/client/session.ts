/**
 * A client's session with one group: a random name and a sequence number per command, so that a
 * retried command takes effect only once (see engine/group/sessions.ts).
 *
 * The first command is sent alone. Later commands may be reordered, but only within the window of
 * results that the group retains. A session is abandoned if its first command gets no response.
 */
import type { SessionMark } from '../engine/group/envelope.ts';
import { sessionLimits } from '../engine/group/sessions.ts';

/**
 * The limit on the range of sequence numbers in flight. It is half the number of results that the
 * group retains per session, so a late command is never mistaken for expired.
 */
const WINDOW = sessionLimits.answersPerSessionMax / 2;

export class ClientSession {
  readonly #client: string;
  /** The sequence numbers of in-flight commands, in ascending order. */
  readonly #open = new Set<number>();
  #next = 1;
  #begun = false;
  /** Once set, the session accepts no new commands. */
  #isOver = false;
  #waiting: (() => void)[] = [];

  constructor(client: string) {
    this.#client = client;
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  /**
   * Returns the session name and sequence number for a new command, or undefined if it must wait or
   * the session has ended.
   */
  enter(): SessionMark | undefined {
    const [oldest = this.#next] = this.#open;
    const hasCapacity = this.#begun ? this.#next - oldest < WINDOW : this.#open.size === 0;
    if (this.#isOver || !hasCapacity) return undefined;
    const sequence = this.#next++;
    this.#open.add(sequence);
    return { client: this.#client, sequence };
  }

  /** Resolves when {@link enter} should be retried. */
  changed(): Promise<void> {
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  /** Records that a command has finished. `answered` is true if the state machine responded. */
  leave({ sequence }: SessionMark, answered: boolean): void {
    this.#open.delete(sequence);
    if (answered) this.#begun = true;
    else if (!this.#begun) this.#isOver = true;
    this.#wake();
  }

  /** Ends the session after the group has expired it. */
  expire(): void {
    this.#isOver = true;
    this.#wake();
  }

  #wake(): void {
    for (const resume of this.#waiting.splice(0)) resume();
  }
}
