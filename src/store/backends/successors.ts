/**
 * Lets a store whose member was removed reach the remaining members, to release its locks and
 * items.
 */
import { Client } from '../../client/client.ts';
import type { ClientPorts } from '../../client/connection.ts';
import type { Successors } from '../../member/member.ts';
import { RemoteBackend } from './remote-backend.ts';

/** Undefined if no other member is known. */
export function connectSuccessors(
  ports: ClientPorts,
  { members, ...access }: Successors,
): RemoteBackend | undefined {
  if (members.length === 0) return undefined;
  const names = new Map(members.map(({ address, name }) => [address, name]));
  const client = new Client(ports, { ...access, endpoints: [...names.keys()] }, names);
  const { clock, random, logger } = ports;
  return new RemoteBackend({ clock, random, logger, client });
}
