/**
 * The status that a process reports to a peer with an empty directory, which uses it to decide
 * between bootstrapping a cluster and joining an existing one.
 */

import { QuorateError } from '../../base/errors.ts';
import { parseJson } from '../../base/json.ts';
import { encodeJson } from '../../base/json-bytes.ts';
import type { CallResult } from '../peers/calls.ts';
import type { MemberRecord, SystemState } from './system-machine.ts';

export interface BootstrapStatus {
  readonly name: string;
  readonly incarnation: number;
  /** The names of the configured initial members. Set by a process with an empty directory. */
  readonly founders?: readonly string[];
  readonly token?: string;
  /** Set by a process that is already a member. */
  readonly cluster?: {
    readonly members: readonly Pick<MemberRecord, 'id' | 'name' | 'incarnation'>[];
    /** The cluster's initial state, if this was one of the initial members. */
    readonly beginning?: SystemState;
  };
}

export function encodeBootstrapStatus(status: BootstrapStatus): Uint8Array {
  return encodeJson(status);
}

/** Decodes a peer's status from a call result, or returns the error. */
export function statusIn(result: CallResult): BootstrapStatus | QuorateError {
  if (!result.ok) return result.error;
  try {
    return decodeBootstrapStatus(result.value);
  } catch (error) {
    if (error instanceof QuorateError) return error;
    throw error;
  }
}

/** @throws QuorateError `malformed-message` */
export function decodeBootstrapStatus(payload: Uint8Array): BootstrapStatus {
  let value: Partial<BootstrapStatus> | null;
  try {
    value = parseJson(new TextDecoder().decode(payload)) as Partial<BootstrapStatus> | null;
  } catch (cause) {
    throw new QuorateError('malformed-message', 'the message is not valid JSON', { cause });
  }
  const { name, incarnation, founders = [], cluster } = value ?? {};
  const isSound =
    typeof name === 'string' &&
    Number.isSafeInteger(incarnation) &&
    Array.isArray(founders) &&
    (cluster === undefined || Array.isArray(cluster.members));
  if (isSound) return value as BootstrapStatus;
  throw new QuorateError(
    'malformed-message',
    "a peer's bootstrap status is missing required fields",
  );
}
