/** Reports the command names of a member's typed machines to the system group, one batch at a time. */
import type { SystemCommand } from '../../engine/cluster/system-machine.ts';
import type { Engine } from '../../engine/engine.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import type { Logger } from '../../ports/logger.ts';
import type { CommandGate } from './command-gate.ts';

interface OffersHost {
  readonly id: number;
  readonly engine: Engine;
  readonly logger: Logger;
  readonly isClosing: boolean;
  after(delayMs: number, callback: () => void): Cancel;
  proposeSystem(command: SystemCommand): Promise<unknown>;
}

const batchGroupsMax = 256;
const retryMs = 500;

export class CommandOffers {
  readonly #host: OffersHost;
  readonly #gates = new Set<CommandGate>();
  /** Set while a report is scheduled or in flight. */
  #cancel: Cancel | undefined;

  constructor(host: OffersHost) {
    this.#host = host;
  }

  /** Returns a function that removes the gate again. */
  add(gate: CommandGate): () => void {
    this.#gates.add(gate);
    this.update();
    return () => {
      this.#gates.delete(gate);
      if (this.#host.isClosing) this.#cancel?.();
    };
  }

  /** Call it after any change that may give a gate news. */
  update(delayMs = 0): void {
    const host = this.#host;
    if (this.#cancel !== undefined || host.isClosing) return;
    if (!host.engine.isAtMinimumLevel || host.engine.holdsRequests) return;
    this.#cancel = host.after(delayMs, () => void this.#report());
  }

  async #report(): Promise<void> {
    const host = this.#host;
    if (host.isClosing) return;
    const news = [...this.#gates].flatMap((gate) => gate.news ?? []).slice(0, batchGroupsMax);
    let delayMs = 0;
    try {
      if (news.length > 0) await host.proposeSystem({ type: 'offer-commands', id: host.id, news });
    } catch (err) {
      host.logger.debug({ err }, 'could not report the names of the commands; retrying');
      delayMs = retryMs;
    }
    this.#cancel = undefined;
    if (news.length > 0) this.update(delayMs);
  }
}
