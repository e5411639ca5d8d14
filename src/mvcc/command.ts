/**
 * The key-value model's commands and their log encoding. A command names its caller, because
 * permissions are checked on apply. A put, the most common, is one byte for kind and flags, the
 * key, the value and an optional lease.
 *
 * Kinds from {@link foreignKinds} upwards belong to other components that share the log.
 */
import { ByteReader } from '../base/binary.ts';
import { PackedWriter } from '../base/packed-writer.ts';
import { leaseBytes, leaseId } from './layout.ts';
import type { Alarm, AlarmType } from './metadata.ts';
import {
  malformed,
  readOperation,
  readTransaction,
  writeOperation,
  writeTransaction,
} from './operation-code.ts';
import type {
  CompactRequest,
  DeleteRangeRequest,
  DeleteRangeResponse,
  LeaseGrantRequest,
  LeaseRevokeRequest,
  LeaseRevokeResponse,
  PutRequest,
  PutResponse,
  TxnRequest,
  TxnResponse,
} from './request.ts';

/** Records the remaining TTL of leases, so that a new leader does not restart them. */
export interface LeaseCheckpointCommand {
  readonly type: 'lease-checkpoint';
  readonly leases: readonly { readonly id: bigint; readonly remainingSeconds: number }[];
}

/** Raises or clears an alarm. */
export interface AlarmCommand {
  readonly type: 'alarm';
  readonly action: 'activate' | 'deactivate';
  /** 0 … 2^64 − 1. */
  readonly memberId: bigint;
  readonly alarm: AlarmType;
}

/** Everything that changes the model. */
export type KvCommand =
  | PutRequest
  | DeleteRangeRequest
  | TxnRequest
  | CompactRequest
  | LeaseGrantRequest
  | LeaseRevokeRequest
  | LeaseCheckpointCommand
  | AlarmCommand;

/** The result of a command. `revision` is the latest revision after it. */
export type KvOutcome =
  | PutResponse
  | DeleteRangeResponse
  | TxnResponse
  | { readonly type: 'compact'; readonly revision: number }
  | {
      readonly type: 'lease-grant';
      readonly revision: number;
      readonly id: bigint;
      readonly ttlSeconds: number;
    }
  | LeaseRevokeResponse
  | { readonly type: 'lease-checkpoint'; readonly revision: number }
  | { readonly type: 'alarm'; readonly revision: number; readonly alarms: readonly Alarm[] };

/** The user who issued a command, and the auth revision at that time. Undefined if anonymous. */
export interface CommandCaller {
  readonly user: string;
  readonly revision: number;
}

/** A command with its caller. */
export interface CallerCommand {
  readonly caller: CommandCaller | undefined;
  readonly command: KvCommand;
}

/** The kind stored in the first byte of an encoded command. */
export const commandKinds = {
  put: 1,
  'delete-range': 2,
  txn: 3,
  compact: 4,
  'lease-grant': 5,
  'lease-revoke': 6,
  'lease-checkpoint': 7,
  alarm: 8,
} as const;

/** Kinds 32 … 127 are reserved for commands of other components that share the log. */
export const foreignKinds = 32;

/** Set in the first byte of a command that names its caller. */
const callerFlag = 0x80;

const alarmTypes: readonly AlarmType[] = ['no-space', 'corrupt'];

/**
 * The kind of an encoded command. Kinds below {@link foreignKinds} belong to the key-value model.
 */
export function commandKind(bytes: Uint8Array): number {
  return (bytes[0] ?? 0) & ~callerFlag;
}

const packed = new PackedWriter();

export function encodeCommand(command: KvCommand, caller?: CommandCaller): Uint8Array {
  const writer = packed.begin();
  writer.byte(commandKinds[command.type] | (caller === undefined ? 0 : callerFlag));
  if (caller !== undefined) {
    writer.bytes(new TextEncoder().encode(caller.user)).number(caller.revision);
  }
  switch (command.type) {
    case 'put':
    case 'delete-range':
      writeOperation(writer, command);
      break;
    case 'txn':
      writeTransaction(writer, command);
      break;
    case 'compact':
      writer.flag(command.revision < 0).number(Math.abs(command.revision));
      break;
    case 'lease-grant':
      writer.raw(leaseBytes(command.id)).number(command.ttlSeconds);
      break;
    case 'lease-revoke':
      writer.raw(leaseBytes(command.id));
      break;
    case 'lease-checkpoint':
      writer.number(command.leases.length);
      for (const { id, remainingSeconds } of command.leases) {
        writer.raw(leaseBytes(id)).number(remainingSeconds);
      }
      break;
    case 'alarm':
      writer.flag(command.action === 'activate').raw(leaseBytes(command.memberId));
      writer.byte(alarmTypes.indexOf(command.alarm));
      break;
  }
  return packed.finish();
}

/** @throws QuorateError `malformed-message` */
export function decodeCommand(bytes: Uint8Array): CallerCommand {
  const reader = new ByteReader(bytes);
  const first = reader.byte();
  const caller =
    (first & callerFlag) === 0
      ? undefined
      : { user: new TextDecoder().decode(reader.bytes()), revision: reader.number() };
  const command = decodeBody(first & ~callerFlag, reader);
  reader.end();
  return { caller, command };
}

function decodeBody(kind: number, reader: ByteReader): KvCommand {
  switch (kind) {
    case commandKinds.put:
    case commandKinds['delete-range']: {
      const operation = readOperation(reader);
      if (commandKinds[operation.type as 'put'] !== kind)
        throw malformed('contains an unexpected operation');
      return operation as PutRequest | DeleteRangeRequest;
    }
    case commandKinds.txn:
      return readTransaction(reader);
    case commandKinds.compact: {
      const negative = reader.flag();
      const revision = reader.number();
      return { type: 'compact', revision: negative ? -revision : revision };
    }
    case commandKinds['lease-grant']:
      return { type: 'lease-grant', id: leaseId(reader.raw(8)), ttlSeconds: reader.number() };
    case commandKinds['lease-revoke']:
      return { type: 'lease-revoke', id: leaseId(reader.raw(8)) };
    case commandKinds['lease-checkpoint']: {
      const count = reader.count(9);
      const leases = Array.from({ length: count }, () => ({
        id: leaseId(reader.raw(8)),
        remainingSeconds: reader.number(),
      }));
      return { type: 'lease-checkpoint', leases };
    }
    case commandKinds.alarm: {
      const action = reader.flag() ? 'activate' : 'deactivate';
      const memberId = BigInt.asUintN(64, leaseId(reader.raw(8)));
      const alarm = alarmTypes[reader.byte()];
      if (alarm === undefined) throw malformed('names an unknown alarm');
      return { type: 'alarm', action, memberId, alarm };
    }
    default:
      throw malformed(`has the unknown kind ${kind}`);
  }
}
