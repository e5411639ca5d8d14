/**
 * Which calls share a transaction on plain etcd. Calls in one lane run in order, so a process never
 * conflicts with itself on a hot key, and its pushes keep their order.
 */
import type { Changes } from '../../primitives/changes.ts';
import { counterPrefix, limitPrefix } from '../../primitives/record-keys.ts';
import type { Call } from '../runtime/calls.ts';

export interface LaneSpec {
  readonly name: string;
  /** Keeps a transaction within etcd's 128 operations. */
  readonly callsMax: number;
  /** The name is the key of a record that other processes contend for. */
  readonly isRecord?: boolean;
}

/** Undefined for a call that gets a transaction, and so a revision, of its own. */
export function laneOf({ rule, args }: Call): LaneSpec | undefined {
  const {
    name = args,
    queue,
    changes,
    unchanged,
  } = Object(args) as {
    name?: string;
    queue?: string;
    changes?: Changes;
    unchanged?: unknown;
  };
  switch (rule.name) {
    case 'counter-get':
    case 'counter-add':
    case 'counter-set':
      return { name: counterPrefix + name, callsMax: 1_000, isRecord: true };
    case 'limit':
    case 'limit-reset':
      return { name: limitPrefix + name, callsMax: 1_000, isRecord: true };
    case 'claim':
      return { name: `claim ${queue}`, callsMax: 1 };
    case 'complete':
      return changes === undefined ? { name: `complete ${queue}`, callsMax: 48 } : undefined;
    case 'write': {
      const { pushes = [], puts = [], deletes = [] } = changes!;
      const isPush =
        pushes.length === 1 && puts.length + deletes.length === 0 && unchanged === undefined;
      return isPush ? { name: `push ${pushes[0]!.queue}`, callsMax: 100 } : undefined;
    }
    default:
      return undefined;
  }
}
