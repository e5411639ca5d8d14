/**
 * Matches sent and received messages by content, relying on in-order delivery between members. A
 * missing message is recorded as lost at its expected arrival time.
 */
import type { Engine } from '../../engine/engine.ts';
import type { GroupId } from '../../engine/ids.ts';
import type { MemberId } from '../../raft/entry.ts';
import type { Message } from '../../raft/message.ts';
import type { Fact } from '../../recording/recording.ts';
import type { World } from '../world.ts';
import type { EntryDescriptions } from './entry-descriptions.ts';
import { kindOf, textOf } from './message-descriptions.ts';

/** A message counts as lost after this multiple of the usual latency. */
const patience = 10;

interface Flight {
  readonly message: number;
  readonly from: string;
  readonly to: string;
  readonly text: string;
  /** When it counts as lost. */
  dueMs: number;
}

export interface WatchedMessages {
  readonly world: World;
  readonly nameOf: (id: MemberId) => string;
  readonly words: EntryDescriptions;
  readonly add: (fact: Fact, atMs?: number) => void;
}

/** The part of the peer transport that is intercepted. */
type Links = Parameters<Engine['messages']['notes']['sendDue']>[0];

export class MessageWatch {
  readonly #init: WatchedMessages;
  readonly #flights = new Set<Flight>();
  #next = 1;

  constructor(init: WatchedMessages) {
    this.#init = init;
  }

  /** Wraps an engine's send and receive methods. */
  watch(
    { messages }: Engine,
    { alive, idOf }: { readonly alive: () => boolean; readonly idOf: () => GroupId | undefined },
  ): void {
    const isWatched = (group: GroupId): boolean => alive() && group === idOf();
    const { notes } = messages;
    const send = messages.send.bind(messages);
    messages.send = (replica, message) => {
      // An append without entries is deferred and may never be sent.
      const isNote = message.type === 'append' && message.entries.length === 0;
      if (!isNote && isWatched(replica.id)) this.#sent(message);
      send(replica, message);
    };
    const tapped = (links: Links): Links => ({
      isSpokenTo: (member) => links.isSpokenTo(member),
      send: (member, group, message) => {
        if (isWatched(group)) this.#sent(message);
        links.send(member, group, message);
      },
    });
    const sendDue = notes.sendDue.bind(notes);
    notes.sendDue = (links) => sendDue(tapped(links));
    const join = notes.join.bind(notes);
    notes.join = (links) => join(tapped(links));
    const receive = messages.receive.bind(messages);
    messages.receive = (group, message) => {
      if (isWatched(group)) this.#received(message);
      receive(group, message);
    };
  }

  /** Records overdue messages as lost. */
  expire(): void {
    const { world, add } = this.#init;
    for (const flight of this.#flights) {
      if (flight.dueMs > world.nowMs) continue;
      // The message is buffered for a paused process.
      if (world.node(flight.to).process?.paused === true) continue;
      this.#flights.delete(flight);
      add({ type: 'lost', message: flight.message }, flight.dueMs);
    }
  }

  #sent(message: Message): void {
    const { world, nameOf, words, add } = this.#init;
    this.expire();
    const from = nameOf(message.from);
    const to = nameOf(message.to);
    const wayMs = world.network.usualWayMs;
    const comes = world.network.reaches(from, to) && world.node(to).running;
    const dueMs = world.nowMs + (comes ? patience * wayMs : wayMs);
    const flight = { message: this.#next++, from, to, text: textOf(message, words, nameOf), dueMs };
    this.#flights.add(flight);
    const { message: number, text } = flight;
    add({ type: 'sent', message: number, from, to, kind: kindOf(message), text });
  }

  #received(message: Message): void {
    const { nameOf, words, add } = this.#init;
    this.expire();
    const from = nameOf(message.from);
    const to = nameOf(message.to);
    const text = textOf(message, words, nameOf);
    for (const flight of this.#flights) {
      if (flight.from !== from || flight.to !== to || flight.text !== text) continue;
      this.#flights.delete(flight);
      add({ type: 'arrived', message: flight.message });
      return;
    }
    // It was recorded as lost, but the network retransmitted it.
    const again = this.#next++;
    add({ type: 'sent', message: again, from, to, kind: kindOf(message), text });
    add({ type: 'arrived', message: again });
  }
}
