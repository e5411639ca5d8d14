/**
 * Groups calls into lanes, whose calls may share a transaction on plain etcd. Calls in one lane run
 * in order, so a process never conflicts with itself on a hot key, and its pushes keep their order.
 */
import type { Changes } from '../../../primitives/changes.ts';
import type { StoreCall } from '../calls.ts';

export interface LaneSpec {
  readonly name: string;
  /** Keeps a transaction within etcd's 128 operations. */
  readonly callsMax: number;
  /** `name` is the key of a counter or rate limit, which other processes contend for. */
  readonly isRecord?: boolean;
}

const pushLane = (queue: string): LaneSpec => ({ name: `push ${queue}`, callsMax: 100 });
const recordLane = (key: string): LaneSpec => ({ name: key, callsMax: 1_000, isRecord: true });

/** Undefined for a call that gets a transaction, and so a revision, of its own. */
export function laneOf({ rule, args }: StoreCall): LaneSpec | undefined {
  const { queue, changes, unchanged } = Object(args) as {
    queue?: string;
    changes?: Changes;
    unchanged?: unknown;
  };
  switch (rule.name) {
    case 'counter-get':
    case 'limit-reset':
      return recordLane(args as string);
    case 'counter-add':
    case 'counter-set':
    case 'limit':
    case 'limit-until':
      return recordLane((args as readonly [key: string])[0]);
    case 'limit-hit':
      return recordLane((args as { key: string }).key);
    case 'claim':
      return { name: `claim ${queue}`, callsMax: 1 };
    case 'complete':
      return changes === undefined ? { name: `complete ${queue}`, callsMax: 48 } : undefined;
    case 'push':
      return pushLane(queue!);
    case 'write': {
      const { pushes = [], puts = [], deletes = [], messages, events } = changes!;
      const isPush =
        pushes.length === 1 &&
        puts.length + deletes.length === 0 &&
        (unchanged ?? messages ?? events) === undefined;
      return isPush ? pushLane(pushes[0]!.queue) : undefined;
    }
    default:
      return undefined;
  }
}
