/** One page of an item's output, as text. */
import { hasCode } from '../base/has-code.ts';
import { chunkText } from '../operator/queues.ts';
import {
  Follower,
  type StoredChunk,
  startCursor,
  storedChunks,
} from '../store/output/output-reader.ts';
import { withStore } from './caller-store.ts';
import { placeOf } from './item-action-calls.ts';
import type { OutputChanges } from './queue-protocol.ts';

/** Unwraps a token of streamed text: `{ text }`, or a model's `text-delta`. */
function tokenIn(value: unknown): unknown {
  const { type, text, delta } = Object(value);
  if (type === 'text-delta') return text ?? delta;
  return text !== undefined && Object.keys(Object(value)).length === 1 ? text : value;
}

export const itemOutput = withStore('read', async (fields, core): Promise<OutputChanges> => {
  const context = {
    ...placeOf(fields, core),
    name: fields.text('queue'),
    outputFormat: storedChunks,
  };
  const after = fields.optionalText('after') ?? startCursor;
  const follower = new Follower(context, fields.text('id'), after);
  const changes: OutputChanges['changes'] = [];
  try {
    const page = await follower.read({});
    for await (const event of follower.eventsIn(page)) {
      if (event.type === 'reset') changes.push({ writer: event.writer });
      if (event.type === 'chunk')
        changes.push({
          writer: event.writer,
          text: chunkText(event.value as StoredChunk, tokenIn),
        });
    }
    return { changes, cursor: follower.cursor, hasMore: page.value?.isCut === true };
  } catch (error) {
    if (hasCode(error, 'item-not-found')) return { changes: [{}], isGone: true };
    // A cluster without the level has no outputs.
    if (hasCode(error, 'native-store-required')) return { changes: [{}] };
    throw error;
  }
});
