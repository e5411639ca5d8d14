/** A small bank as a machine, opened on two instances of a store on virtual time. */

import { latin1, latin1Bytes } from '../../../src/base/latin1.ts';
import { nameOfWire } from '../../../src/store/backends/key-layout.ts';
import { machine, map, Refusal, type StoreOptions } from '../../../src/store.ts';
import { rig } from './rig.ts';
import type { VirtualCluster } from './virtual-cluster.ts';

export const bank = machine({
  state: { cents: map<string, number>(), notes: map<number, string>(), count: 0 },
  commands: {
    add: (state) => ++state.count,
    deposit({ cents }, [name, amount]: [string, number]) {
      cents.set(name, (cents.get(name) ?? 0) + amount);
      return cents.get(name);
    },
    withdraw({ cents }, [name, amount]: [string, number]) {
      cents.set(name, (cents.get(name) ?? 0) - amount);
      if (cents.get(name)! < 0) throw new Refusal('overdrawn', 'too little', { details: { name } });
    },
    note: ({ notes }, [at, length]: [number, number]) => void notes.set(at, 'x'.repeat(length)),
    fill({ notes }, [from, to]: [number, number]) {
      for (let at = from; at < to; at++) notes.set(at, `${at}`);
    },
    forget: ({ notes }, at: number) => notes.delete(at),
    clear: ({ notes }) => notes.clear(),
  },
  queries: {
    count: ({ count }) => count,
    cents: ({ cents }, name: string) => cents.get(name),
    notes: ({ notes }) => notes.size,
    dump: ({ notes }) => new Map(notes),
  },
});

export const minuteMs = 60_000;
export const dayMs = 86_400_000;

/** The keys of all machines, or the unescaped ends of those in one folder of their data. */
export function storedKeys({ memory }: VirtualCluster, folder?: string): string[] {
  const keys = memory.machine.model
    .keys(latin1Bytes('quorate/machine/'), latin1Bytes('quorate/machine0'), 1e6)
    .map((key) => latin1(key));
  if (folder === undefined) return keys;
  const parts = keys.map((key) => key.split('/').slice(5));
  return parts.flatMap(([first, ...rest]) =>
    first === folder ? rest.map(nameOfWire).join('/') : [],
  );
}

export const local = { consistency: 'local' } as const;

/** Faults are injected into the calls of `a`, and never into those of `b`. */
export async function bankRig(options: StoreOptions = {}) {
  const t = rig('native', {}, options);
  const a = await t.store.machine('bank', bank);
  const b = await t.other.machine('bank', bank);
  return { ...t, a, b };
}

/** The result of each call, or the code of its error. */
export const outcomesOf = (calls: Promise<unknown>[]): Promise<unknown[]> =>
  Promise.all(calls.map((call) => call.catch(({ code }) => code)));
