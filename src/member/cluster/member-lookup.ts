/** Finds the member that a name or an id refers to. It never guesses between two members. */
import { QuorateError } from '../../base/errors.ts';
import type { Engine } from '../../engine/engine.ts';
import type { MemberId } from '../../raft/entry.ts';
import { memberIdFor } from './member-ids.ts';

/** A member, with the ids that the APIs print for it. */
export interface Candidate {
  readonly name: string;
  /** The 64-bit id of etcd's API. */
  readonly longId: bigint;
  /** The sequential id, where the caller may have seen it. */
  readonly id?: MemberId;
}

const HEX_DIGITS = 16;

/**
 * Matches a name, or an id in decimal or hexadecimal. A sequential id is decimal unless it has `0x`
 * or all 16 digits: otherwise `10` could mean two members, and `c` both a name and an id.
 * @throws QuorateError `ambiguous-member`
 */
export function findMember<Found extends Candidate>(
  members: readonly Found[],
  reference: string,
): Found | undefined {
  const text = reference.trim();
  const decimal = /^\d{1,20}$/.test(text) ? BigInt(text) : undefined;
  const digits = /^(?:0x)?([0-9a-f]{1,16})$/i.exec(text)?.[1];
  const hex = digits === undefined ? undefined : BigInt(`0x${digits}`);
  const sequential = digits !== text || text.length === HEX_DIGITS ? hex : decimal;
  const matches = members.filter(
    ({ name, id, longId }) =>
      (name !== '' && (name === reference || name === text)) ||
      longId === decimal ||
      longId === hex ||
      (id !== undefined && BigInt(id) === sequential),
  );
  if (matches.length <= 1) return matches[0];
  const meanings = matches.map(describe).join(' or ');
  const message = `"${text}" could mean ${meanings}: use a unique name, or the id shown here`;
  throw new QuorateError('ambiguous-member', message);
}

type Named = { readonly id: MemberId; readonly name: string };

/** Prints a sequential id in decimal, with leading zeros if it would read as another member's name. */
export function decimalId(id: MemberId, members: readonly Named[]): string {
  let text = String(id);
  while (namesAnother(text, id, members)) text = `0${text}`;
  return text;
}

/** Prints a sequential id in hexadecimal, with all 16 digits if fewer could be misread. */
export function hexadecimalId(id: MemberId, members: readonly Named[]): string {
  const text = id.toString(16);
  return id < 10 && !namesAnother(text, id, members) ? text : text.padStart(HEX_DIGITS, '0');
}

function namesAnother(text: string, id: MemberId, members: readonly Named[]): boolean {
  return members.some((member) => member.name === text && member.id !== id);
}

/** Like {@link findMember}, for embedded members. @throws QuorateError `unknown-member`, `ambiguous-member` */
export function embeddedMemberId(
  cluster: { readonly clusterId: number; readonly members: readonly Named[] },
  reference: string,
): MemberId {
  const clusterId = memberIdFor(0n, cluster.clusterId);
  const candidates = cluster.members.map(({ id, name }) => {
    return { id, name, longId: memberIdFor(clusterId, id) };
  });
  const found = findMember(candidates, reference);
  if (found !== undefined) return found.id;
  // The local list may be stale, so let the cluster validate a sequential id.
  if (/^\d{1,15}$/.test(reference.trim())) return Number(reference);
  const names = candidates.map(({ name }) => name).join(', ');
  throw new QuorateError('unknown-member', `member ${reference} not found among ${names}`);
}

/** A number is always the sequential id. */
export function memberIdIn(host: { readonly engine: Engine }, member: MemberId | string): MemberId {
  if (typeof member !== 'string') return member;
  const { clusterId, cluster } = host.engine;
  return embeddedMemberId({ clusterId, members: cluster.members }, member);
}

function describe({ name, longId }: Candidate): string {
  return `${name || 'an unstarted member'} (id 0x${longId.toString(16)})`;
}
