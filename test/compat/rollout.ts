/** The order in which the upgrade tests restart three members. */
import path from 'node:path';

const current = path.resolve(import.meta.dirname, '../..');

/** `short` only upgrades. `long` first upgrades two members and rolls them back. */
export type Length = 'short' | 'long';

/** The restarts of a rolling upgrade of three members. */
export function rollout(
  released: string,
  length: Length,
): (readonly [member: number, checkout: string])[] {
  const to = (checkout: string, members: number[]) =>
    members.map((member) => [member, checkout] as const);
  const aborted = length === 'long' ? [...to(current, [0, 1]), ...to(released, [1, 0])] : [];
  return [...aborted, ...to(current, [0, 1, 2])];
}
