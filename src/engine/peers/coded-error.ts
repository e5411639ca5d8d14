/** Serializes errors for peer links, preserving their codes. */
import { ByteReader, ByteWriter } from '../../base/binary.ts';
import { type ErrorCode, errorCodes, QuorateError } from '../../base/errors.ts';

const MESSAGE_LENGTH_MAX = 1000;

/** Writes the code, the message, `maybeApplied` and the leader, if the error names one. */
export function writeError(writer: ByteWriter, error: QuorateError): ByteWriter {
  const { code, maybeApplied, details } = error;
  const leader = details.leader;
  return writer
    .bytes(new TextEncoder().encode(code))
    .bytes(new TextEncoder().encode(error.message.slice(0, MESSAGE_LENGTH_MAX)))
    .byte(maybeApplied ? 1 : 0)
    .number(typeof leader === 'number' ? leader : 0);
}

/**
 * A code that this version does not know becomes `peer-failed`.
 * @throws QuorateError `malformed-message`
 */
export function readError(reader: ByteReader): QuorateError {
  const code = new TextDecoder().decode(reader.bytes());
  const message = new TextDecoder().decode(reader.bytes());
  const maybeApplied = reader.byte() === 1;
  const leader = reader.number();
  const fields = { maybeApplied, details: leader === 0 ? {} : { leader } };
  return isErrorCode(code)
    ? new QuorateError(code, message, fields)
    : new QuorateError('peer-failed', `${code}: ${message}`, fields);
}

function isErrorCode(code: string): code is ErrorCode {
  return Object.hasOwn(errorCodes, code);
}

/** Encodes an error as a standalone buffer. */
export function encodeError(error: QuorateError): Uint8Array {
  return writeError(new ByteWriter(), error).finish();
}

/** @throws QuorateError `malformed-message` */
export function decodeError(bytes: Uint8Array): QuorateError {
  return readError(new ByteReader(bytes));
}
