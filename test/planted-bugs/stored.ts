/** Counters with on-disk state, and the values that were acknowledged to clients. */
import { machine } from '../../src/machine/definition.ts';
import { orderedMap } from '../../src/machine/parts.ts';
import type { TypedGroup } from '../../src/member/groups/typed-group.ts';
import type { Subject } from '../../src/sim/run/run.ts';

const counters = machine({
  state: { values: orderedMap<number, number>({ on: 'disk' }) },
  commands: {
    inc({ values }, key: number) {
      const next = (values.get(key) ?? 0) + 1;
      values.set(key, next);
      return next;
    },
  },
  queries: {
    get: ({ values }, key: number) => values.get(key) ?? 0,
  },
});

const keyCount = 50;

/** Clients that increment counters, and a check that no acknowledged increment was lost. */
export function storedSubject(): Subject<TypedGroup<typeof counters>> {
  const told = new Map<number, number>();
  return {
    application: {
      group: 'counters',
      open: (member, { timeoutMs }) => member.group('counters', counters, { timeoutMs }),
      async step(group, { random }) {
        const key = random.below(keyCount);
        const value = await group.commands.inc(key);
        told.set(key, Math.max(value, told.get(key) ?? 0));
      },
    },
    // Do not replay into a fresh machine, which would need its own store. The simulator compares
    // the members' on-disk state with each other instead.
    fresh: undefined,
    check({ machine: replica }) {
      for (const [key, value] of told) {
        const found = replica.ask('get', key) as number;
        if (found < value) return `counter ${key} is ${found}, and somebody was told ${value}`;
      }
      return undefined;
    },
  };
}
