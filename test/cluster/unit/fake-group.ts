/** A group's replica and log, without Raft. It starts from a snapshot at index 5 of term 1. */
import { vi } from 'vitest';
import { ByteSlab } from '../../../src/base/byte-slab.ts';
import { type EntryKind, noGuards, wrap } from '../../../src/engine/group/envelope.ts';
import type { Clock } from '../../../src/ports/clock.ts';
import type { Entry } from '../../../src/raft/entry.ts';

const slab = new ByteSlab();

export class FakeGroup {
  readonly id: number;
  leader = 1;
  appliedIndex = 5;
  isInstalling = false;
  isFrozen = false;
  isSuspect = false;
  term = 1;
  version = 1;
  readonly entries: Entry[] = [];
  readonly configuration = {
    voters: [1],
    votersOutgoing: [] as number[],
    learners: [] as number[],
  };
  readonly state = { timeMs: 0 };
  readonly step = vi.fn();
  /** An empty command stands for a clock tick. */
  readonly machine = {
    facts: () => ({ version: this.version }),
    onlyKeepsTime: (body: Uint8Array) => body.length === 0,
  };
  readonly log;
  readonly #clock: Clock;

  constructor(id: number, clock: Clock) {
    this.id = id;
    this.#clock = clock;
    this.log = {
      id,
      base: { index: 5, term: 1 },
      neededAfter: Infinity,
      lastIndex: () => 5 + this.entries.length,
      term: (index: number) => this.entries[index - 6]?.term ?? 1,
      cached: (index: number): Entry | undefined => this.entries[index - 6],
      /** At most two at a time. */
      entries: (from: number, to: number): Entry[] | undefined =>
        this.entries.slice(from - 6, Math.min(to, from + 2) - 6),
    };
  }

  get role(): string {
    return this.leader === 1 ? 'leader' : 'follower';
  }

  get appliedTerm(): number {
    return this.log.term(this.appliedIndex);
  }

  get raft() {
    const { voters, learners } = this.configuration;
    const core = {
      term: this.term,
      log: this.log,
      suspicion: this.isSuspect ? {} : undefined,
      isOnlyVoter: voters.join() === '1',
      isVoter: (id: number) => voters.includes(id),
      progressOf: (id: number) => ([...voters, ...learners].includes(id) ? {} : undefined),
    };
    return { core };
  }

  /** Appends and applies an entry with a body of this size. */
  write(sizeBytes = 1, kind: EntryKind = 'command'): void {
    const timeMs = this.#clock.wallMs();
    const body = new Uint8Array(sizeBytes);
    this.state.timeMs = timeMs;
    this.append(
      'normal',
      wrap({ kind, origin: 1, sequence: 1, timeMs, guards: noGuards, body }, slab),
    );
  }

  /** By default, the empty entry of a new leader. */
  append(type: Entry['type'] = 'normal', data: Uint8Array = new Uint8Array()): void {
    this.appliedIndex = this.log.lastIndex() + 1;
    this.entries.push({ type, term: this.term, index: this.appliedIndex, data });
  }
}
