/** The other processes of a shared cache, from which a closing one chooses the heir of its values. */
import { CancelController } from '../../base/cancel-signal.ts';
import type { Core } from '../runtime/core.ts';
import { everyone, type Mailbox, type Message, waitForPeer } from './mailbox.ts';

const othersMax = 1_000;
const rollCallMs = 400;
/** While a known process stays silent. It may have crashed, or have lost a message to the change of leader. */
const rollCallsMax = 5;

export class Roster {
  readonly #core: Core;
  readonly #mailbox: Mailbox;
  readonly #startedAtMs: number;
  /** The processes that have been heard from and are not closing. A crashed one stays. */
  readonly #others = new Set<string>();
  #onHeard: ((message: Message) => void) | undefined;

  constructor(core: Core, mailbox: Mailbox) {
    this.#core = core;
    this.#mailbox = mailbox;
    this.#startedAtMs = core.clock.wallMs();
  }

  get isAlone(): boolean {
    return this.#others.size === 0;
  }

  announce(to: string): void {
    void this.#mailbox.send(to, { type: 'here', startedAtMs: this.#startedAtMs });
  }

  heard(message: Message): void {
    const { type, from } = message;
    if (this.#others.size >= othersMax) this.#others.clear();
    if (type === 'roll-call' || type === 'bye') this.#others.delete(from);
    else if (type === 'here' || type === 'ask') this.#others.add(from);
    if (type === 'roll-call' && !this.#core.phase.hasReached('draining')) this.announce(from);
    this.#onHeard?.(message);
  }

  /** The newest process that answers, which is the least likely to be replaced next. */
  async findHeir(): Promise<string | undefined> {
    const startTimes = new Map<string, number>();
    for (let calls = 0; calls < rollCallsMax; calls++) {
      const complete = new CancelController();
      this.#onHeard = (message) => {
        if (message.type === 'here') startTimes.set(message.from, message.startedAtMs);
        const haveAllAnswered = [...this.#others].every((each) => startTimes.has(each));
        if (haveAllAnswered && startTimes.size > 0) complete.fire(undefined);
      };
      if (!(await this.#mailbox.send(everyone, { type: 'roll-call' }))) break;
      await waitForPeer(this.#core, rollCallMs, complete);
      if (startTimes.size > 0 || this.isAlone) break;
    }
    this.#onHeard = undefined;
    return [...startTimes].sort((a, b) => b[1] - a[1])[0]?.[0];
  }
}
