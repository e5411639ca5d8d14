/**
 * Additional commands of the key-value machine: tokens, access rules and member URLs. The first
 * byte distinguishes them from the model's commands in the log.
 */

import { ByteReader, ByteWriter } from '../base/binary.ts';
import { QuorateError } from '../base/errors.ts';
import { parseJson, stringifyJson } from '../base/json.ts';
import { has } from '../base/prototypes.ts';
import type { AuthCommand, AuthIdentity } from '../mvcc/auth-rules.ts';
import {
  commandKind,
  commandKinds,
  decodeCommand as decodeModelCommand,
  encodeCommand as encodeModelCommand,
  foreignKinds,
  type KvCommand,
} from '../mvcc/command.ts';
import {
  checkNativeVersion,
  nativeVersion,
  type StoreCommand,
  storeActions,
} from '../primitives/native/store-machine.ts';
import type { ClusterCommand } from './cluster-table.ts';

/** Replicates the token of a successful login to every member. */
export interface TokenCommand {
  readonly type: 'token';
  readonly user: string;
  readonly secret: string;
  /** The hash that the password matched. No token is issued if it has changed since. */
  readonly passwordHash: Uint8Array;
}

export type Command =
  | KvCommand
  | TokenCommand
  | StoreCommand
  | { readonly type: 'auth'; readonly command: AuthCommand }
  | { readonly type: 'cluster'; readonly command: ClusterCommand };

export interface IdentifiedCommand {
  /** The proposer's identity; undefined if anonymous, or if the command needs none. */
  readonly identity: AuthIdentity | undefined;
  readonly command: Command;
}

/** Whether a command might delete many keys. */
export function mayTakeLong(bytes: Uint8Array): boolean {
  const kind = commandKind(bytes);
  const { txn, 'delete-range': deletion, 'lease-revoke': revocation } = commandKinds;
  return kind === txn || kind === deletion || kind === revocation;
}

const kinds = {
  token: foreignKinds,
  auth: foreignKinds + 1,
  cluster: foreignKinds + 2,
  store: foreignKinds + 3,
} as const;
/** Set if an identity follows the kind byte, as in the model's commands. */
const identityFlag = 0x80;

/**
 * Whether a command only advances time: a timer tick of the store, or a checkpoint of lease TTLs.
 */
export function onlyKeepsTime(bytes: Uint8Array): boolean {
  const [first = 0, second = 0] = bytes;
  if (first === kinds.store) return storeActions[second & 15] === 'tick';
  return (first & ~identityFlag) === commandKinds['lease-checkpoint'];
}

export function encodeCommand(command: Command, identity: AuthIdentity | undefined): Uint8Array {
  if (
    command.type !== 'token' &&
    command.type !== 'auth' &&
    command.type !== 'cluster' &&
    command.type !== 'store'
  ) {
    return encodeModelCommand(command, identity);
  }
  const writer =
    command.type === 'store'
      ? ByteWriter.pooled((identity ? 64 : 16) + command.batch.length)
      : new ByteWriter();
  writer.byte(kinds[command.type] | (identity === undefined ? 0 : identityFlag));
  if (identity !== undefined) text(writer, identity.user).number(identity.revision);
  if (command.type === 'token') {
    text(text(writer, command.user), command.secret).bytes(command.passwordHash);
  } else if (command.type === 'store') {
    writer
      .byte((nativeVersion << 4) | storeActions.indexOf(command.action))
      .number(command.nowMs)
      .byte(command.space)
      .raw(command.batch);
  } else text(writer, toJson(command.command));
  return writer.finish();
}

/** @throws QuorateError `malformed-message` */
export function decodeCommand(bytes: Uint8Array): IdentifiedCommand {
  const kind = commandKind(bytes);
  if (kind < foreignKinds) {
    const { caller, command } = decodeModelCommand(bytes);
    return { identity: caller, command };
  }
  const reader = new ByteReader(bytes);
  const first = reader.byte();
  const identity =
    (first & identityFlag) === 0
      ? undefined
      : { user: readText(reader), revision: reader.number() };
  return { identity, command: decodeForeign(kind, reader) };
}

function decodeForeign(kind: number, reader: ByteReader): Command {
  switch (kind) {
    case kinds.token: {
      const user = readText(reader);
      const secret = readText(reader);
      return { type: 'token', user, secret, passwordHash: reader.bytes().slice() };
    }
    case kinds.store: {
      const head = reader.byte();
      checkNativeVersion(head >> 4);
      const action = storeActions[head & 15];
      if (action === undefined) throw new QuorateError('malformed-message', 'unknown store action');
      return {
        type: 'store',
        action,
        nowMs: reader.number(),
        space: reader.byte(),
        batch: reader.raw(reader.remaining),
      };
    }
    case kinds.auth:
      return { type: 'auth', command: fromJson(readText(reader)) as AuthCommand };
    case kinds.cluster:
      return { type: 'cluster', command: fromJson(readText(reader)) as ClusterCommand };
    default:
      throw new QuorateError('malformed-message', `unknown key-value command kind ${kind}`);
  }
}

function text(writer: ByteWriter, value: string): ByteWriter {
  return writer.bytes(new TextEncoder().encode(value));
}

function readText(reader: ByteReader): string {
  return new TextDecoder().decode(reader.bytes());
}

/** Auth and membership commands are rare, so they are JSON, which is readable in a dump. */
function toJson(command: AuthCommand | ClusterCommand): string {
  return stringifyJson(tagged(command));
}

/** Tags bytes and bigints. A JSON replacer would only see them after any `toJSON` had run. */
function tagged(value: unknown): unknown {
  if (value instanceof Uint8Array) return { bytes: [...value] };
  if (typeof value === 'bigint') return { bigint: String(value) };
  if (Array.isArray(value)) return value.map(tagged);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, part]) => [name, tagged(part)]));
}

function fromJson(json: string): unknown {
  return parseJson(json, (_, value: unknown) => {
    if (typeof value !== 'object' || value === null) return value;
    if (has(value, 'bytes') && Array.isArray(value.bytes)) return Uint8Array.from(value.bytes);
    if (has(value, 'bigint') && typeof value.bigint === 'string') return BigInt(value.bigint);
    return value;
  });
}
