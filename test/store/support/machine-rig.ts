/** A small bank as a machine, opened on two instances of a store on virtual time. */
import { machine, map, Refusal, type StoreOptions } from '../../../src/store.ts';
import { rig } from './rig.ts';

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
