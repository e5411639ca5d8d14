/** Describes a call of a queue's handler to the machines that it calls. */
import { incarnationOf } from '../../primitives/queue/incarnation.ts';
import { ownerOf } from '../../primitives/queue/notices.ts';
import { Work } from '../runtime/work.ts';
import { type HeldItem, runIdOf } from './held-item.ts';

export function jobWork(host: HeldItem, isRunning: () => boolean): Work {
  const { context, claim, details } = host;
  const { queue } = context;
  const id = runIdOf(host);
  // A hook sees the id of the item, which follows a number in that of its notice.
  const isHook = ownerOf(queue) !== queue;
  return new Work({
    id: isHook ? id.slice(id.indexOf(':') + 1) || id : id,
    name: `${queue}/${incarnationOf(claim.id, details) ?? claim.id}`,
    item: { queue, id: claim.id },
    clock: context.core.clock,
    start: { client: context.core.client, revision: claim.token },
    isWorkflow: context.workflow !== undefined,
    isRunning,
  });
}
