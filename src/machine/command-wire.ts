/**
 * The log entry format of a typed machine:
 *
 *     kind byte 1 · version · version needed · name · input      a command
 *     kind byte 2 · member · version                             announces a supported version
 *     kind byte 3 · version                                      activates a version
 *     kind byte 4 · version                                      the same, keeping plain values
 *     retry mark · is a key · input's digest · command           since `strict-groups`
 *
 * Plain values are the state fields that are not collections. Kind 3 resets them to their initial
 * value. It is written for a machine with `prefill: false`, and while a member may not know kind 4.
 */
import { QuorateError } from '../base/errors.ts';
import { ValueReader } from './value-reader.ts';
import { ValueWriter } from './value-writer.ts';

const COMMAND = 1;
const ANNOUNCE = 2;
const ACTIVATE = 3;
const ACTIVATE_KEEPING = 4;

/** Release 0.8 reads this as a command that no version has, so it never logs what follows. */
const retryMark = { version: 2 ** 48, needs: 0, name: '\0retry' } as const;

/** What tells a call's retry from another call. */
export interface RetryFacts {
  /** An idempotency key belongs to one command. A session's number identifies a call of any. */
  readonly isKey: boolean;
  /** The digest of the input before its schema converted it; 0 without a schema. */
  readonly givenDigest: number;
}

/** Identifies the command in an entry. */
export interface CommandHead {
  /** The version of the definition that wrote the entry. */
  readonly version: number;
  /** The oldest version that has this command in this form. */
  readonly needs: number;
  readonly name: string;
  readonly retry?: RetryFacts | undefined;
}

/** An entry of a typed machine. */
export type TypedEntry =
  | ({ readonly type: 'command'; readonly input: unknown } & CommandHead)
  | { readonly type: 'announce'; readonly member: number; readonly version: number }
  | {
      readonly type: 'activate';
      readonly version: number;
      /**
       * Whether non-collection fields carry over by name from the previous version, as collections
       * do.
       */
      readonly keepsPlain?: boolean;
    };

const writer = new ValueWriter(4096);

/** @throws QuorateError `unsupported-value`, `value-too-large` */
export function encodeEntry(entry: TypedEntry): Uint8Array {
  writer.clear();
  switch (entry.type) {
    case 'command':
      writer.byte(COMMAND).number(entry.version).number(entry.needs).text(entry.name);
      return writer.value(entry.input).take();
    case 'announce':
      return writer.byte(ANNOUNCE).number(entry.member).number(entry.version).take();
    case 'activate':
      writer.byte(entry.keepsPlain === true ? ACTIVATE_KEEPING : ACTIVATE);
      return writer.number(entry.version).take();
  }
}

export function withRetryFacts(command: Uint8Array, facts: RetryFacts): Uint8Array {
  const { version, needs, name } = retryMark;
  writer.clear().byte(COMMAND).number(version).number(needs).text(name);
  return writer.byte(Number(facts.isKey)).number(facts.givenDigest).raw(command).take();
}

/** @throws QuorateError `malformed-message` */
export function decodeEntry(bytes: Uint8Array): TypedEntry {
  const reader = new ValueReader(bytes);
  const entry = read(reader);
  reader.end();
  return entry;
}

/** Decodes a command entry's header, but not its input. @throws as {@link decodeEntry} */
export function decodeHead(bytes: Uint8Array): CommandHead | undefined {
  const reader = new ValueReader(bytes);
  return reader.byte() === COMMAND ? readHead(reader) : undefined;
}

function readHead(reader: ValueReader): CommandHead {
  const readFields = () => ({
    version: reader.number(),
    needs: reader.number(),
    name: reader.text(),
  });
  const head = readFields();
  if (head.version !== retryMark.version || head.name !== retryMark.name) return head;
  const retry = { isKey: reader.byte() === 1, givenDigest: reader.number() };
  if (reader.byte() === COMMAND) return { ...readFields(), retry };
  throw new QuorateError('malformed-message', "a machine's entry has a retry mark, but no command");
}

function read(reader: ValueReader): TypedEntry {
  const kind = reader.byte();
  if (kind === COMMAND) {
    const { version, needs, name, retry } = readHead(reader);
    return { type: 'command', version, needs, name, retry, input: reader.value() };
  }
  if (kind === ANNOUNCE) {
    return { type: 'announce', member: reader.number(), version: reader.number() };
  }
  if (kind === ACTIVATE || kind === ACTIVATE_KEEPING) {
    const keepsPlain = kind === ACTIVATE_KEEPING;
    return { type: 'activate', version: reader.number(), keepsPlain };
  }
  throw new QuorateError('malformed-message', `a machine's entry is of unknown kind ${kind}`);
}
