/** The context passed to commands. It derives from the log, so it is the same on every replica. */
import { SeededRandom } from '../base/seeded-random.ts';
import type { CommandContext } from '../engine/group/machine.ts';

/**
 * The context of a command, with its time and randomness. It can be
 * destructured: `{ time, id, random: { below } }`.
 */
export interface MachineContext {
  /** The command's log index. */
  readonly index: number;
  /** The term of the leader that appended it. */
  readonly term: number;
  /**
   * When the command was proposed, on the accepting member's clock. Never decreases within a group.
   */
  readonly timeMs: number;
  /** `timeMs` as a `Date`. */
  readonly time: Date;
  /** Deterministic random numbers. Not for secrets: anyone who can read the log can derive them. */
  readonly random: MachineRandom;
  /** Returns a ULID (26 characters, sortable by time) that is unique within the group. */
  readonly id: () => string;
}

/** A random number generator that yields the same sequence on every replica. */
export interface MachineRandom {
  /** Returns a number in [0, 1). */
  readonly fraction: () => number;
  /** Returns an integer in 0 … limit − 1. */
  readonly below: (limit: number) => number;
  /** Returns an integer in 0 … 2^32 − 1. */
  readonly uint32: () => number;
}

const alphabet = '0123456789ABCDEFGHJKMNPQRSTVWXYZ';
const TIME_LETTERS = 10;
const INDEX_LETTERS = 11;
const COUNT_LETTERS = 5;

/** The context of one command. Rarely used properties are created lazily. */
export class CommandScope implements MachineContext {
  readonly index: number;
  readonly term: number;
  readonly timeMs: number;
  readonly #seed: number;
  #random: MachineRandom | undefined;
  #mathRandom: MachineRandom | undefined;
  #id: (() => string) | undefined;

  /** @param seed the group's seed, so that groups draw different numbers */
  constructor(seed: number, { index, term, timeMs }: CommandContext) {
    this.#seed = seed;
    this.index = index;
    this.term = term;
    this.timeMs = timeMs;
  }

  get time(): Date {
    return new Date(this.timeMs);
  }

  get random(): MachineRandom {
    this.#random ??= drawnFrom(this.#seed + this.index * 2 ** 20);
    return this.#random;
  }

  /** A stream of its own, so that a library that draws only on some members cannot shift `random`. */
  mathRandom(): number {
    this.#mathRandom ??= drawnFrom(this.#seed + this.index * 2 ** 20 + 2 ** 19);
    return this.#mathRandom.fraction();
  }

  get id(): () => string {
    this.#id ??= idsOf(this);
    return this.#id;
  }
}

function drawnFrom(seed: number): MachineRandom {
  const random = new SeededRandom(seed % 2 ** 53);
  return {
    fraction: () => random.fraction(),
    below: (limit) => random.below(limit),
    uint32: () => random.uint32(),
  };
}

/** IDs are unique by construction: they contain the log index and a per-command counter. */
function idsOf({ timeMs, index }: MachineContext): () => string {
  const head = letters(timeMs, TIME_LETTERS) + letters(index, INDEX_LETTERS);
  let count = 0;
  return () => head + letters(count++, COUNT_LETTERS);
}

/** A ULID with 80 random bits, for commands that no log position identifies. */
export function randomUlid(timeMs: number, { uint32 }: MachineRandom): string {
  const half = (): string => letters(uint32() * 256 + (uint32() & 255), 8);
  return letters(Math.floor(timeMs), TIME_LETTERS) + half() + half();
}

function letters(value: number, count: number): string {
  let text = '';
  let rest = value;
  for (let i = 0; i < count; i++) {
    text = alphabet[rest % 32]! + text;
    rest = Math.floor(rest / 32);
  }
  return text;
}
