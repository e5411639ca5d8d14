/** One-line descriptions of Raft messages, from the sender's point of view. */
import type { MemberId } from '../../raft/entry.ts';
import type { Message } from '../../raft/message.ts';
import type { MessageFact } from '../../recording/recording.ts';
import type { EntryDescriptions } from './entry-descriptions.ts';

type Kind = (MessageFact & { type: 'sent' })['kind'];

const kinds: Readonly<Record<Message['type'], Kind>> = {
  append: 'append',
  'append-reply': 'append-answer',
  vote: 'vote',
  'pre-vote': 'vote',
  'vote-reply': 'vote-answer',
  'pre-vote-reply': 'vote-answer',
  heartbeat: 'heartbeat',
  'heartbeat-reply': 'heartbeat',
  snapshot: 'snapshot',
  'timeout-now': 'other',
  forward: 'other',
  'read-index': 'other',
  'read-index-reply': 'other',
  transfer: 'other',
  quiesce: 'other',
  'quiesce-reply': 'other',
};

export function kindOf({ type }: Message): Kind {
  return kinds[type];
}

/** Describes a message. The text is the same for the sender and the receiver. */
export function textOf(
  message: Message,
  descriptions: EntryDescriptions,
  nameOf: (id: MemberId) => string,
): string {
  const { term } = message;
  switch (message.type) {
    case 'append':
      return appendText(message, descriptions);
    case 'append-reply': {
      const { rejected, index, hintIndex } = message;
      return rejected
        ? `No: what you build on, #${index}, is not in my log; try #${hintIndex}`
        : `My disk has all up to #${index}`;
    }
    case 'vote':
    case 'pre-vote': {
      const { lastIndex, lastTerm } = message;
      const log = `my log ends at #${lastIndex} of term ${lastTerm}`;
      return message.type === 'vote'
        ? `Vote for me in term ${term}: ${log}`
        : `Would you vote for me in term ${term}? ${capitalize(log)}`;
    }
    case 'vote-reply':
      return message.granted ? `You have my vote in term ${term}` : `No vote in term ${term}`;
    case 'pre-vote-reply':
      return message.granted ? `I would, in term ${term}` : `I would not, in term ${term}`;
    case 'heartbeat':
      return `I lead term ${term}; committed up to #${message.commit} (${message.round})`;
    case 'heartbeat-reply':
      return `I follow you in term ${term} (${message.round})`;
    case 'snapshot':
      return `Take my state as of #${message.snapshot.index}`;
    case 'timeout-now':
      return `Lead in my place, after term ${term}`;
    case 'forward':
      return `${message.entries.length} requests of my clients`;
    case 'read-index':
      return `How far is it committed? (${message.readId})`;
    case 'read-index-reply':
      return `Up to #${message.index} (${message.readId})`;
    case 'transfer':
      return `${message.target === 0 ? 'Another' : nameOf(message.target)} should lead`;
    case 'quiesce':
      return `Nothing is to be done after #${message.commit}: let us rest`;
    case 'quiesce-reply':
      return message.agreed ? 'Agreed' : 'Not yet';
  }
}

function appendText(
  { previousIndex, entries, commit, term }: Message & { type: 'append' },
  descriptions: EntryDescriptions,
): string {
  const committed = `committed up to #${commit}`;
  if (entries.length === 0) return `${capitalize(committed)} in term ${term}`;
  const from = previousIndex + 1;
  const range =
    entries.length === 1 ? `#${from}` : `#${from} to #${previousIndex + entries.length}`;
  const first = descriptions.of(entries[0]!);
  return `Append ${range}${first === '' ? '' : `: ${first}${entries.length > 1 ? ' …' : ''}`}; ${committed}`;
}

function capitalize(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
