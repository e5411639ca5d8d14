/** A store in memory, for tests, on a clock that the test moves. */
import { checkOptions, type NamesOf, wrongValue } from '../base/known-options.ts';
import { ManualClock } from './backends/manual-clock.ts';
import { Memory, MemoryHome } from './backends/memory-home.ts';
import { Store, type StoreOptions, storeOptionNames } from './store.ts';

/** How a store in memory is made. */
export interface MemoryStoreOptions extends StoreOptions {
  /** What the clock shows at first. Default: what it is now. */
  readonly startAt?: Date;
}

const memoryOptionNames: NamesOf<MemoryStoreOptions> = { ...storeOptionNames, startAt: true };

/** A store in memory, whose clock the test moves. */
export class MemoryStore extends Store {
  readonly #home: MemoryHome;
  readonly #memory: Memory;
  readonly #options: StoreOptions;
  readonly #count: { instances: number };

  private constructor(memory: Memory, options: StoreOptions, count: { instances: number }) {
    const number = ++count.instances;
    const home = new MemoryHome(memory, number);
    super(home, { ...options, instance: `instance ${number}` });
    this.#home = home;
    this.#memory = memory;
    this.#options = options;
    this.#count = count;
  }

  /** The door does it. */
  static open(given: MemoryStoreOptions): MemoryStore {
    checkOptions(given, memoryOptionNames);
    const { startAt = new Date(), ...options } = given;
    if (typeof startAt.getTime !== 'function') throw wrongValue('startAt', startAt, 'a Date');
    return new MemoryStore(new Memory(new ManualClock(startAt.getTime())), options, {
      instances: 0,
    });
  }

  /** Another store on the same memory and clock, as another instance of the service would have. */
  another(): MemoryStore {
    return new MemoryStore(this.#memory, this.#options, this.#count);
  }

  /** Lets so much time pass, and everything happen that is due meanwhile, in order. */
  advance(durationMs: number): Promise<void> {
    return this.#memory.clock.advance(durationMs);
  }

  /**
   * Cuts this store off from the others, as a broken network does: what it asks goes unanswered, and
   * once its session is over others get its locks.
   */
  disconnect(): void {
    this.#home.connected = false;
  }

  /** Ends that. */
  reconnect(): void {
    this.#home.connected = true;
  }

  /** Ends everything. The clock stands still: work gets no time but what it needs none for. */
  override async close(): Promise<void> {
    const closing = super.close({ graceMs: 1 });
    await this.advance(1);
    return closing;
  }
}
