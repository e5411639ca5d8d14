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
const lostAfterLatencies = 10;

interface InFlightMessage {
  readonly message: number;
  readonly from: string;
  readonly to: string;
  readonly text: string;
  /** The time at which the message counts as lost if it has not arrived. */
  dueMs: number;
}

export interface WatchedMessages {
  readonly world: World;
  readonly nameOf: (id: MemberId) => string;
  readonly descriptions: EntryDescriptions;
  readonly add: (event: Fact, atMs?: number) => void;
}

/** The part of the peer transport that is intercepted. */
type Links = Parameters<Engine['messages']['notes']['sendDue']>[0];

export class MessageWatch {
  readonly #init: WatchedMessages;
  readonly #inFlight = new Set<InFlightMessage>();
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
      // Skip an append without entries: the engine defers it, and may never send it.
      const isEmptyAppend = message.type === 'append' && message.entries.length === 0;
      if (!isEmptyAppend && isWatched(replica.id)) this.#sent(message);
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
    for (const pending of this.#inFlight) {
      if (pending.dueMs > world.nowMs) continue;
      // The message is not lost, only buffered for a paused process.
      if (world.node(pending.to).process?.paused === true) continue;
      this.#inFlight.delete(pending);
      add({ type: 'lost', message: pending.message }, pending.dueMs);
    }
  }

  #sent(message: Message): void {
    const { world, nameOf, descriptions, add } = this.#init;
    this.expire();
    const from = nameOf(message.from);
    const to = nameOf(message.to);
    const latencyMs = world.network.usualWayMs;
    const isDeliverable = world.network.reaches(from, to) && world.node(to).running;
    const dueMs = world.nowMs + (isDeliverable ? lostAfterLatencies * latencyMs : latencyMs);
    const pending = {
      message: this.#next++,
      from,
      to,
      text: textOf(message, descriptions, nameOf),
      dueMs,
    };
    this.#inFlight.add(pending);
    const { message: number, text } = pending;
    add({ type: 'sent', message: number, from, to, kind: kindOf(message), text });
  }

  #received(message: Message): void {
    const { nameOf, descriptions, add } = this.#init;
    this.expire();
    const from = nameOf(message.from);
    const to = nameOf(message.to);
    const text = textOf(message, descriptions, nameOf);
    for (const pending of this.#inFlight) {
      if (pending.from !== from || pending.to !== to || pending.text !== text) continue;
      this.#inFlight.delete(pending);
      add({ type: 'arrived', message: pending.message });
      return;
    }
    // It was recorded as lost, but the network retransmitted it.
    const resent = this.#next++;
    add({ type: 'sent', message: resent, from, to, kind: kindOf(message), text });
    add({ type: 'arrived', message: resent });
  }
}
