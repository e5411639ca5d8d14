/** The interface between a host (one member's process) and the simulated world. */
import type { MemberId, Snapshot } from '../../../src/raft/entry.ts';
import type { Input } from '../../../src/raft/input.ts';
import type { Message } from '../../../src/raft/message.ts';
import type { EventQueue } from './event-queue.ts';
import type { Oracle, Watched } from './oracle.ts';
import type { Plan } from './plan.ts';

/** The part of a host that the world needs to deliver messages and restart it. */
export interface Dweller extends Watched {
  /** The incarnation number. Messages from an earlier incarnation may still arrive. */
  readonly life: number;
  start(): void;
  stepLater(delay: number, input: Input): void;
}

export interface Surroundings {
  readonly plan: Plan;
  readonly events: EventQueue;
  readonly oracle: Oracle;
  /** Counts commands, so that no two are the same. */
  commands: number;
  /** The probability that a storage read is unavailable. */
  readonly away: number;
  /** The longest time that a disk task takes, in units of virtual time. */
  readonly diskMax: number;
  foundation(id: MemberId): Snapshot | undefined;
  send(message: Message, from: Dweller): void;
  restartLater(host: Dweller, delay: number): void;
}
