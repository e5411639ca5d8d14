/**
 * Limits for the texts that an item stores. They are copied into steps, packs and receipts, which must
 * stay small enough to encode. The library never sends longer ones.
 */
import { clipText } from '../../base/clip-text.ts';
import { QuorateError } from '../../base/errors.ts';
import type { View } from '../view.ts';

/** In characters of JSON. */
export const resultLengthMax = 256 * 1024;
export const progressLengthMax = 16 * 1024;
export const diagnosticLengthMax = 16 * 1024;
const instanceLengthMax = 1_024;

/**
 * Rejects long JSON, since clipping would make it invalid. @throws QuorateError `request-too-large`
 */
export function checkLength(view: View, json: string | undefined, lengthMax: number): void {
  if (json === undefined || json.length <= lengthMax || !view.has('bounded-texts')) return;
  const text = `the value has ${json.length} characters of JSON, and the limit is ${lengthMax}: store large data under a key`;
  throw new QuorateError('request-too-large', text);
}

// This function and the next two need no cluster feature, because no store operation depends on
// these texts. They do not reject longer ones, because a log that has them must still replay.

export function storedError(text: string | undefined): string | undefined {
  return text && clipText(text, diagnosticLengthMax);
}

export function storedInstance(name: string): string {
  return clipText(name, instanceLengthMax);
}

export function storedTrace(context: string | undefined): string | undefined {
  return context !== undefined && context.length <= diagnosticLengthMax ? context : undefined;
}
