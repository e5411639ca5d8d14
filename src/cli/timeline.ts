/**
 * A short demonstration with three Raft cores: an election, a replicated command, a leader that
 * stops responding, and its successor. It shows how a host drives the core, which applications that
 * use Quorate never need to do.
 */
import { SeededRandom } from '../base/seeded-random.ts';
import { emptyConfiguration } from '../raft/configuration.ts';
import type { Entry } from '../raft/entry.ts';
import { MemoryStorage } from '../raft/memory-storage.ts';
import type { Message } from '../raft/message.ts';
import { Raft } from '../raft/raft.ts';

const members = [1, 2, 3];
/** Longer than any election takes; guarantees that the demonstration ends. */
const TICKS_MAX = 200;

interface DemoMember {
  readonly raft: Raft;
  readonly storage: MemoryStorage;
}

class Demo {
  readonly #print: (line: string) => void;
  readonly #members = new Map<number, DemoMember>();
  readonly #disconnected = new Set<number>();
  #tick = 0;

  constructor(print: (line: string) => void, seed: number) {
    this.#print = print;
    const random = new SeededRandom(seed);
    for (const id of members) {
      const storage = new MemoryStorage();
      storage.setConfiguration({ ...emptyConfiguration, voters: members });
      this.#members.set(id, { storage, raft: new Raft({ id, storage, random: random.fork() }) });
    }
  }

  /** Ticks until a leader is elected, and returns it. */
  electLeader(): number {
    while (this.#tick < TICKS_MAX) {
      this.#tick++;
      for (const [id, { raft }] of this.#members) {
        if (!this.#disconnected.has(id)) raft.step({ type: 'tick' });
      }
      this.#exchange();
      for (const [id, { raft }] of this.#members) {
        if (!this.#disconnected.has(id) && raft.status().role === 'leader') return id;
      }
    }
    throw new Error('no leader was elected');
  }

  propose(id: number, command: string): void {
    this.#log(id, `is asked to append "${command}"`);
    const data = new TextEncoder().encode(command);
    this.#members.get(id)!.raft.step({ type: 'propose', entries: [{ type: 'normal', data }] });
    this.#exchange();
  }

  disconnect(id: number): void {
    this.#log(id, 'is disconnected from the other members');
    this.#disconnected.add(id);
  }

  /**
   * Handles each core's pending output (its `Ready`) and delivers messages until all cores are
   * idle.
   */
  #exchange(): void {
    for (let busy = true; busy;) {
      busy = false;
      const outgoing: Message[] = [];
      for (const [id, member] of this.#members) {
        while (!this.#disconnected.has(id) && member.raft.hasReady()) {
          busy = true;
          outgoing.push(...this.#processReady(id, member));
        }
      }
      for (const message of outgoing) {
        if (!this.#disconnected.has(message.to)) this.#members.get(message.to)!.raft.step(message);
      }
    }
  }

  #processReady(id: number, { raft, storage }: DemoMember): readonly Message[] {
    const { softState, hardState, entries, committed, messages } = raft.ready();
    if (softState !== undefined && softState.role !== 'follower') {
      this.#log(id, `is ${softState.role} in term ${raft.status().term}`);
    }
    if (hardState !== undefined) storage.setHardState(hardState);
    storage.append(entries);
    if (entries.length > 0) this.#log(id, `writes ${entries.map(formatEntry).join(', ')}`);
    if (committed.length > 0) this.#log(id, `applies ${committed.map(formatEntry).join(', ')}`);
    raft.advance();
    return messages;
  }

  #log(id: number, what: string): void {
    this.#print(`${`tick ${this.#tick}`.padEnd(9)} member ${id}  ${what}`);
  }
}

function formatEntry({ term, index, data }: Entry): string {
  const command = new TextDecoder().decode(data);
  return `${term}/${index} ${command === '' ? '(new term)' : `"${command}"`}`;
}

/** Prints the demonstration line by line. The same seed gives the same output. */
export function playTimeline(print: (line: string) => void, seed = 1): void {
  print('Three members, one log. An entry is written as term/index.');
  const demo = new Demo(print, seed);
  const first = demo.electLeader();
  demo.propose(first, 'x = 1');
  const follower = members.find((id) => id !== first)!;
  demo.propose(follower, 'y = 2');
  demo.disconnect(first);
  const second = demo.electLeader();
  demo.propose(second, 'x = 3');
  print(
    'Two of three members form a quorum: the group stays available, and no applied entry is lost.',
  );
}
