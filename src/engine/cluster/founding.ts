/** Derives a new cluster's initial state and id, identically on all initial members. */
import { QuorateError } from '../../base/errors.ts';
import type { SystemState } from './system-machine.ts';

/** One of a new cluster's first members, as all of them are told alike. */
export interface Founder {
  readonly name: string;
  readonly address: string;
  /** The life of its directory, where all have told each other before. */
  readonly incarnation?: number | undefined;
}

/**
 * The state in which a new cluster's system group begins, the same on all its founders: ids count
 * up from 1 in the order of names, and the cluster's id follows from what they agree on.
 */
export function foundingState(founders: readonly Founder[], clusterId: number): SystemState {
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
 * The id of a cluster whose founders have told each other the lives of their directories. Another
 * directory makes another cluster: its members never take these for their own.
 */
export function clusterIdOfLives(token: string, founders: readonly Founder[]): number {
  const lives = founders.map(({ name, incarnation }) => `${name} ${incarnation}`).sort();
  return clusterIdFrom(JSON.stringify([token, lives]), founders);
}

/**
 * Whether a cluster began with another token than the one that a process was given. One that was
 * given none asks for nothing, and a cluster whose first state names no lives does not tell.
 */
export function hasOtherToken(token: string, beginning: SystemState | undefined): boolean {
  if (token === '' || beginning === undefined) return false;
  const { members, clusterId } = beginning;
  const tells = members.every(({ incarnation }) => incarnation !== undefined);
  // Whoever founds a cluster alone, and again after the loss of its disk, gets the same id, so that
  // members that know its former life refuse it as that.
  const idOf = members.length === 1 ? clusterIdFrom : clusterIdOfLives;
  return tells && idOf(token, members) !== clusterId;
}

/** Why a process stays outside a cluster that it was not meant for. */
export function otherTokenError(): QuorateError {
  const text =
    'the cluster at that address was created with a different clusterToken, or without one';
  return new QuorateError('wrong-cluster', text);
}

/** An id in 1 … 2^53 − 1 that follows from a token and the founders' names (FNV-1a, twice). */
export function clusterIdFrom(token: string, founders: readonly Founder[]): number {
  const names = founders.map(({ name }) => name).sort();
  const text = JSON.stringify([token, names]);
  const high = fnv1a(text, 0x811c9dc5) % 2 ** 21;
  return Math.max(1, high * 2 ** 32 + fnv1a(text, 0x01000193));
}

function fnv1a(text: string, seed: number): number {
  let hash = seed;
  for (const byte of new TextEncoder().encode(text)) hash = Math.imul(hash ^ byte, 0x01000193);
  return hash >>> 0;
}
