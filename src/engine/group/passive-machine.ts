/** Takes the place of a machine whose code this member lacks. See cluster/passive-groups.ts. */
import { AssertionError } from '../../base/assert.ts';
import type { Machine } from './machine.ts';

export const passiveMachine: Machine = {
  apply: () => ({ ok: true, value: undefined }),
  snapshot() {
    throw new AssertionError('a passive replica has no state to save');
  },
  restore: () => ({ chunk() {}, finish() {} }),
};
