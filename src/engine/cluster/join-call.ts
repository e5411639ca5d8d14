/** The request and response of the join RPC. */
import { QuorateError } from '../../base/errors.ts';
import type { MemberRecord } from './system-machine.ts';

/** What a joining process says of itself. */
export interface JoinCall {
  readonly name: string;
  readonly incarnation: number;
  readonly address: string;
  readonly tags: Readonly<Record<string, string>>;
  /** What it knows beyond the first release, which says nothing here. */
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
  const facts = { tags, features } as Pick<JoinCall, 'tags' | 'features'>;
  return { name, address, incarnation: incarnation as number, ...facts };
}

/** What a process that was let in is told: its id, and whom it may talk to. */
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
  return { clusterId, id, members } as unknown as Joined;
}

function isMember(value: unknown): value is MemberRecord {
  const { id, name, address } = (value ?? {}) as Partial<Record<keyof MemberRecord, unknown>>;
  return Number.isSafeInteger(id) && typeof name === 'string' && typeof address === 'string';
}

function parsed(payload: Uint8Array): Record<string, unknown> {
  try {
    const value: unknown = JSON.parse(new TextDecoder().decode(payload));
    return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {};
  } catch (cause) {
    throw new QuorateError('malformed-message', 'the message is not valid JSON', { cause });
  }
}
