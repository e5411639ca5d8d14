/**
 * What a session keeps of a call besides its outcome, so that a reused key never answers another call:
 *
 *     kind byte 3 · hash of the command's name · digests of its input after and before the schema · outcome
 *
 * An outcome starts with a lower byte. One that was kept before `strict-groups` stands alone.
 */
import { QuorateError } from '../base/errors.ts';
import type { Outcome } from '../engine/group/machine.ts';
import { decodeEntry, type RetryFacts } from './command-wire.ts';
import { inputDigest, reusedKey } from './input-digest.ts';
import { decodeOutcome } from './outcome-wire.ts';
import { textHash } from './value-hash.ts';
import { ValueReader } from './value-reader.ts';
import { ValueWriter } from './value-writer.ts';

const OF_CALL = 3;
const writer = new ValueWriter(1024);
const reusedNumber: Outcome = {
  ok: false,
  error: new QuorateError(
    'invalid-input',
    "the session's sequence number or the key was used for another command, so this one did not run: give each call its own",
  ),
};

export function answerOfCall(command: Uint8Array, outcome: Uint8Array): Uint8Array {
  const call = callIn(command);
  if (call === undefined) return outcome;
  return writer
    .clear()
    .byte(OF_CALL)
    .number(textHash(call.name))
    .number(call.digest)
    .number(call.givenDigest)
    .raw(outcome)
    .take();
}

/** See `Machine.repeat`. */
export function repeatedAnswer(command: Uint8Array, answer: Uint8Array): Outcome | string {
  if (answer[0] !== OF_CALL) return decodeOutcome(answer);
  const reader = new ValueReader(answer.subarray(1));
  const [nameHash, digest, givenDigest] = [reader.number(), reader.number(), reader.number()];
  const call = callIn(command);
  if (call === undefined || textHash(call.name) !== nameHash)
    return call?.isKey ? call.name : reusedNumber;
  // A schema may add a generated default or drop a timestamp, so either match counts.
  if (call.digest !== digest && call.givenDigest !== givenDigest)
    return { ok: false, error: reusedKey(call.name) };
  return decodeOutcome(reader.raw(reader.remaining));
}

/** It decodes the entry anew, because the command may have changed its input. */
function callIn(command: Uint8Array): ({ name: string; digest: number } & RetryFacts) | undefined {
  try {
    const entry = decodeEntry(command);
    if (entry.type !== 'command') return undefined;
    const digest = inputDigest('', entry.input) ?? 0;
    const { isKey = false, givenDigest } = entry.retry ?? {};
    return { name: entry.name, digest, isKey, givenDigest: givenDigest || digest };
  } catch (error) {
    // Applying a malformed entry reports that.
    if (error instanceof QuorateError) return undefined;
    throw error;
  }
}
