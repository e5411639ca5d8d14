/** The request and response of the join RPC. */

import { QuorateError } from '../../base/errors.ts';
import { parseJson } from '../../base/json.ts';
import type { MemberRecord } from './system-machine.ts';

/** The join request, which describes the joining process. */
export interface JoinCall {
  readonly name: string;
  readonly incarnation: number;
  readonly address: string;
  readonly tags: Readonly<Record<string, string>>;
  /** The features that it supports. The first release omits this field. */
  readonly features?: readonly string[];
}

/** @throws QuorateError `malformed-message` */
export function decodeJoin(payload: Uint8Array): JoinCall {
  const { name, incarnation, address, tags, features = [] } = parsed(payload);
  const sound =
    typeof name === 'string' &&
    typeof address === 'string' &&
    Number.isSafeInteger(incarnation) &&
    typeof tags === 'object' &&
    tags !== null &&
    Array.isArray(features);
  if (!sound)
    throw new QuorateError('malformed-message', 'a join request is missing required fields');
  const fields = { tags, features } as Pick<JoinCall, 'tags' | 'features'>;
  return { name, address, incarnation: incarnation as number, ...fields };
}

/** The join response: the new member's id and its peers. */
export interface Joined {
  readonly clusterId: number;
  readonly id: number;
  readonly members: readonly MemberRecord[];
}

/** @throws QuorateError `malformed-message` */
export function decodeJoined(payload: Uint8Array): Joined {
  const { clusterId, id, members } = parsed(payload);
  const sound =
    Number.isSafeInteger(clusterId) &&
    Number.isSafeInteger(id) &&
    Array.isArray(members) &&
    members.every(isMember);
  if (!sound) {
    throw new QuorateError('malformed-message', 'a join response is missing required fields');
  }
  return { clusterId: clusterId as number, id: id as number, members };
}

function isMember(value: unknown): value is MemberRecord {
  const { id, name, address } = (value ?? {}) as Partial<Record<keyof MemberRecord, unknown>>;
  return Number.isSafeInteger(id) && typeof name === 'string' && typeof address === 'string';
}

function parsed(payload: Uint8Array): Record<string, unknown> {
  try {
    const value: unknown = parseJson(new TextDecoder().decode(payload));
    return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {};
  } catch (cause) {
    throw new QuorateError('malformed-message', 'the message is not valid JSON', { cause });
  }
}
