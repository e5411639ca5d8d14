/**
 * Encodes a typed machine's outcomes, for session caches and for clients. An error keeps its class,
 * code, message and details.
 */
import { type ErrorCode, errorCodes, QuorateError } from '../base/errors.ts';
import type { Outcome } from '../engine/group/machine.ts';
import { Refusal } from './refusal.ts';
import { ValueReader } from './value-reader.ts';
import { ValueWriter } from './value-writer.ts';

const OK = 0;
const REFUSED = 1;
const FAILED = 2;

const writer = new ValueWriter(1024);

/** @throws QuorateError `unsupported-value`, `value-too-large` */
export function encodeOutcome(outcome: Outcome): Uint8Array {
  writer.clear();
  if (outcome.ok) return writer.byte(OK).value(outcome.value).take();
  const { error } = outcome;
  const coded = error instanceof Refusal || error instanceof QuorateError;
  // Sessions have always kept a bug as a refusal, and clients of 0.8 know its code only there.
  writer.byte(error instanceof QuorateError && error.code !== 'command-failed' ? FAILED : REFUSED);
  writer.value(coded ? error.code : 'command-failed').value(error.message);
  return writer.value(coded ? { ...error.details } : {}).take();
}

/** @throws QuorateError `malformed-message` */
export function decodeOutcome(bytes: Uint8Array): Outcome {
  const reader = new ValueReader(bytes);
  const kind = reader.byte();
  if (kind === OK) {
    const value = reader.value();
    reader.end();
    return { ok: true, value };
  }
  if (kind > FAILED)
    throw new QuorateError('malformed-message', `unknown command outcome kind ${kind}`);
  const [code, message] = [String(reader.value()), String(reader.value())];
  const details = reader.value() as Record<string, unknown>;
  reader.end();
  if (kind === REFUSED && code !== 'command-failed')
    return { ok: false, error: new Refusal(code, message, { details }) };
  // A later version may know codes that this one does not.
  const known: ErrorCode = Object.hasOwn(errorCodes, code) ? (code as ErrorCode) : 'peer-failed';
  return { ok: false, error: new QuorateError(known, message, { details }) };
}
