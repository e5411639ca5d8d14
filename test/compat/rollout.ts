/** The order in which the upgrade tests restart three members. */
import path from 'node:path';
import type { Release } from './released.ts';

const current = path.resolve(import.meta.dirname, '../..');

/**
 * The restarts of a rolling upgrade of three members. If the release supports rollback, two members
 * are first upgraded and rolled back.
 */
export function rollout(
  release: Release,
  released: string,
): (readonly [member: number, checkout: string])[] {
  const to = (checkout: string, members: number[]) =>
    members.map((member) => [member, checkout] as const);
  const aborted = release === 'b2e5ee1' ? [] : [...to(current, [0, 1]), ...to(released, [1, 0])];
  return [...aborted, ...to(current, [0, 1, 2])];
}
