/** The context of one run of a command. */
import { QuorateError } from '../../base/errors.ts';
import { shortLived } from '../../base/short-lived.ts';
import { type MachineRandom, randomUlid } from '../../machine/context.ts';
import type { Core } from '../runtime/core.ts';
import { WriteBuffer, type Writes } from '../writes/write-buffer.ts';

/** The third argument of a command of `store.machine()`. It can be destructured. */
export interface StoreCommandContext {
  /** Keys, jobs, messages and events that commit with the command, and not if it throws. */
  readonly writes: Writes<string>;
  /** The time on the caller's clock. It can be earlier than that of the previous command. */
  readonly timeMs: number;
  /** `timeMs` as a `Date`. */
  readonly time: Date;
  /** Random numbers, which differ from run to run. */
  readonly random: MachineRandom;
  /** Returns a random ULID: 26 characters, sortable by time. */
  readonly id: () => string;
}

/** Most commands use little of it, so its parts are created on demand. */
export class CommandRun implements StoreCommandContext {
  readonly timeMs: number;
  readonly #core: Core;
  #buffer: WriteBuffer | undefined;
  #writes: Writes<string> | undefined;
  #hasEnded = false;

  constructor(core: Core) {
    this.#core = core;
    this.timeMs = core.clock.wallMs();
  }

  /** Ends the run, and returns what it wrote. */
  static end(run: CommandRun): WriteBuffer | undefined {
    run.#hasEnded = true;
    return run.#buffer;
  }

  get writes(): Writes<string> {
    if (this.#writes !== undefined) return this.#writes;
    this.#buffer = new WriteBuffer(this.#core);
    this.#buffer.onWrite = shortLived(() => {
      if (!this.#hasEnded) return;
      const text = '`writes` was used after its command had returned: do not await in a command';
      throw new QuorateError('read-only', text);
    });
    this.#writes = this.#buffer.root();
    return this.#writes;
  }

  get time(): Date {
    return new Date(this.timeMs);
  }

  get random(): MachineRandom {
    const { random } = this.#core.client.backend;
    return {
      fraction: () => random.fraction(),
      below: (limit) => random.below(limit),
      uint32: () => random.uint32(),
    };
  }

  get id(): () => string {
    return () => randomUlid(this.timeMs, this.random);
  }

  get index(): never {
    throw onlyInGroups('index');
  }

  get term(): never {
    throw onlyInGroups('term');
  }
}

function onlyInGroups(name: string): QuorateError {
  const text = `a command of store.machine() has no \`${name}\` in its context: use id(), or count in the state`;
  return new QuorateError('invalid-config', text);
}
