/** Derives a new cluster's initial state and id, identically on all initial members. */

import { QuorateError } from '../../base/errors.ts';
import { stringifyJson } from '../../base/json.ts';
import type { SystemState } from './system-machine.ts';

/** An initial member of a new cluster, configured identically on all of them. */
export interface Founder {
  readonly name: string;
  readonly address: string;
  /** The incarnation of its directory, if the initial members have exchanged them. */
  readonly incarnation?: number | undefined;
}

/**
 * The system group's initial state, which is identical on all initial members. Member ids count up
 * from 1 in name order, and the cluster id is derived from their shared configuration.
 */
export function bootstrapState(founders: readonly Founder[], clusterId: number): SystemState {
  const sorted = [...founders].sort((a, b) => (a.name < b.name ? -1 : 1));
  const members = sorted.map(({ name, address, incarnation }, i) => {
    return { id: i + 1, name, address, incarnation, tags: {} };
  });
  return {
    clusterId,
    members,
    removed: [],
    groups: [],
    nextMemberId: members.length + 1,
    nextGroupId: 1,
  };
}

/**
 * The id of a cluster whose initial members have exchanged incarnations. A different directory
 * yields a different id, so members of the two clusters never accept each other.
 */
export function clusterIdOfIncarnations(token: string, founders: readonly Founder[]): number {
  const incarnations = founders.map(({ name, incarnation }) => `${name} ${incarnation}`).sort();
  return clusterIdFrom(stringifyJson([token, incarnations]), founders);
}

/**
 * Whether a cluster was created with a token other than `token`. Returns false if `token` is empty,
 * or if the initial state has no incarnations, in which case it cannot be determined.
 */
export function hasOtherToken(token: string, beginning: SystemState | undefined): boolean {
  if (token === '' || beginning === undefined) return false;
  const { members, clusterId } = beginning;
  const hasIncarnations = members.every(({ incarnation }) => incarnation !== undefined);
  // A single member's id omits the incarnation. If it bootstraps again after losing its disk, it
  // gets the same cluster id, and former peers reject it with the more precise incarnation error.
  const idOf = members.length === 1 ? clusterIdFrom : clusterIdOfIncarnations;
  return hasIncarnations && idOf(token, members) !== clusterId;
}

/** The error for a process whose token does not match the cluster's. */
export function otherTokenError(): QuorateError {
  const text =
    'the cluster at that address was created with a different clusterToken, or without one';
  return new QuorateError('wrong-cluster', text);
}

/** Derives an id in 1 … 2^53 − 1 from a token and the initial members' names (FNV-1a, twice). */
export function clusterIdFrom(token: string, founders: readonly Founder[]): number {
  const names = founders.map(({ name }) => name).sort();
  const text = stringifyJson([token, names]);
  const high = fnv1a(text, 0x811c9dc5) % 2 ** 21;
  return Math.max(1, high * 2 ** 32 + fnv1a(text, 0x01000193));
}

function fnv1a(text: string, seed: number): number {
  let hash = seed;
  for (const byte of new TextEncoder().encode(text)) hash = Math.imul(hash ^ byte, 0x01000193);
  return hash >>> 0;
}
