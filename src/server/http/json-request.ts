/**
 * Parses JSON requests. It accepts more than `json-answer.ts` writes: lowerCamelCase names,
 * unquoted numbers, and unknown fields, which it ignores.
 */
import { type DescMessage, fromJson, type JsonValue, type MessageShape } from '@bufbuild/protobuf';
import { QuorateError } from '../../base/errors.ts';

/** The maximum JSON nesting depth, with headroom for nested transactions. */
const depthMax = 512;

/** Parses a message from JSON. Empty text is an empty message. Throws `malformed-message`. */
export function messageFromText<Message extends DescMessage>(
  schema: Message,
  text: string,
): MessageShape<Message> {
  try {
    const json = text.trim() === '' ? {} : readJson(text);
    return fromJson(schema, json, { ignoreUnknownFields: true });
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    throw new QuorateError('malformed-message', reason, { cause: error });
  }
}

/** Parses integers beyond 2^53 as strings, as protobuf's JSON mapping expects. */
function readJson(text: string): JsonValue {
  if (depthOf(text) > depthMax)
    throw new Error(`the JSON is nested more than ${depthMax} levels deep`);
  return JSON.parse(text, (_key, value, { source }) =>
    Number.isInteger(value) && !Number.isSafeInteger(value) ? source : value,
  );
}

/** Measures nesting first, because the parsers recurse and could overflow the stack. */
function depthOf(text: string): number {
  let depth = 0;
  let deepest = 0;
  let quoted = false;
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (quoted) {
      if (code === 0x5c) at++;
      else if (code === 0x22) quoted = false;
    } else if (code === 0x22) quoted = true;
    else if (code === 0x7b || code === 0x5b) deepest = Math.max(deepest, ++depth);
    else if (code === 0x7d || code === 0x5d) depth--;
  }
  return deepest;
}
