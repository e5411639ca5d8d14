/**
 * Reads missed events from the topic. Clients return together after a deploy or an outage, so all
 * that are waiting share one pass, and each event is only offered to the clients in its rooms.
 */
import { MessageType } from 'socket.io-adapter';
import type { QuorateError } from '../../base/errors.ts';
import { after } from '../../ports/sleep.ts';
import { timedOut } from '../../store/backends/calls/deadline.ts';
import { hasCode } from '../../store/backends/calls/failures.ts';
import type { Core } from '../../store/runtime/core.ts';
import type { Topic } from '../../store/topics/topic.ts';
import type { BusMessage } from './codec.ts';

export interface ReplayRequest {
  readonly nsp: string;
  readonly rooms: readonly string[];
  /** The first batch to read. */
  readonly first: number;
  /** The index of the last message in the first batch that the client has seen, or -1. */
  readonly seen: number;
  readonly last: number;
  /** Called once for each broadcast that is addressed to one of the rooms, or to all. */
  visit(message: BusMessage, offset: string): void;
}

interface Waiting extends ReplayRequest {
  resolve(isComplete: boolean): void;
  reject(error: unknown): void;
}

export interface ReplayInit {
  readonly core: Core;
  readonly topic: Topic<Uint8Array>;
  readonly timeoutMs: number;
  decode(batch: Uint8Array): readonly BusMessage[];
}

export class Replays {
  readonly #init: ReplayInit;
  #waiting: Waiting[] = [];
  #isRunning = false;

  constructor(init: ReplayInit) {
    this.#init = init;
  }

  /**
   * @returns false if the request's start is no longer retained, or is not the offset of a message
   */
  run(request: ReplayRequest): Promise<boolean> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ ...request, resolve, reject });
      if (!this.#isRunning) void this.#runPasses();
    });
  }

  async #runPasses(): Promise<void> {
    this.#isRunning = true;
    while (this.#waiting.length > 0) {
      const requests = this.#waiting.splice(0);
      await this.#pass(requests).catch((error: unknown) => {
        for (const { reject } of requests) reject(error);
      });
    }
    this.#isRunning = false;
  }

  async #pass(requests: readonly Waiting[]): Promise<void> {
    const { core, topic, timeoutMs, decode } = this.#init;
    const first = requests.reduce((min, each) => Math.min(min, each.first), Infinity);
    const last = requests.reduce((max, each) => Math.max(max, each.last), 0);
    const byFirst = groupBy(requests, (each) => [each.first]);
    const byRoom = groupBy(requests, ({ rooms }) => rooms);
    const stop = new AbortController();
    const cancel = after(core.clock, timeoutMs, () => stop.abort());
    let read = first - 1;
    try {
      for await (const { offset, value } of topic.subscribe({ after: read, signal: stop.signal })) {
        read = offset;
        const messages = decode(value);
        for (const each of byFirst.get(offset) ?? [])
          if (each.seen >= messages.length) each.resolve(false);
        for (const [at, message] of messages.entries()) {
          if (message.type !== MessageType.BROADCAST) continue;
          const { rooms } = message.data.opts;
          const targets =
            rooms.length === 0
              ? requests
              : new Set(rooms.flatMap((room) => byRoom.get(room) ?? []));
          for (const each of targets)
            if (each.nsp === message.nsp && isMissed(each, offset, at))
              each.visit(message, `${offset}-${at}`);
        }
        if (offset < last) continue;
        for (const { resolve } of requests) resolve(true);
        return;
      }
    } catch (error) {
      if (!hasCode(error, 'subscriber-behind')) throw error;
      const oldest = Math.max(read + 2, Number((error as QuorateError).details?.oldestOffset) || 0);
      for (const each of requests) {
        if (each.first >= oldest) this.#waiting.push(each);
        else each.resolve(each.last <= read);
      }
      return;
    } finally {
      cancel();
    }
    core.phase.throwIfReached('ending');
    throw timedOut(timeoutMs);
  }
}

function isMissed({ first, seen, last }: ReplayRequest, offset: number, at: number): boolean {
  return offset <= last && (offset > first || (offset === first && at > seen));
}

function groupBy<Key>(
  requests: readonly Waiting[],
  keysOf: (request: Waiting) => readonly Key[],
): Map<Key, Waiting[]> {
  const groups = new Map<Key, Waiting[]>();
  for (const request of requests)
    for (const key of keysOf(request)) groups.getOrInsertComputed(key, () => []).push(request);
  return groups;
}
