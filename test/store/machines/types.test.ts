/** The types say which context a command gets, wherever its machine is defined. */
import { expectTypeOf, it } from 'vitest';
import * as low from '../../../src/index.ts';
import { machine, map, memoryStore, type StoreCommandContext } from '../../../src/store.ts';

const store = memoryStore();
type Opened = Parameters<typeof store.machine>[1];

it("infers calls from the store's machine(), whose commands get writes and no log index", async () => {
  const definition = machine({
    state: { seats: map<number, string>() },
    commands: {
      book({ seats }, seat: number, context) {
        expectTypeOf(context).toEqualTypeOf<StoreCommandContext>();
        return seats.set(seat, '').size;
      },
    },
    queries: { of: ({ seats }, seat: number) => seats.get(seat) },
  });
  const { commands, queries } = await store.machine('a', definition);
  expectTypeOf(commands.book).parameter(0).toEqualTypeOf<number>();
  expectTypeOf(commands.book).returns.toEqualTypeOf<Promise<number>>();
  expectTypeOf(queries.of).returns.toEqualTypeOf<Promise<string | undefined>>();
  expectTypeOf(definition).not.toExtend<low.AnyDefinition>();
});

it("gives the store's context to a machine() of `quorate` that is defined in the call", async () => {
  const { commands } = await store.machine(
    'b',
    low.machine({
      state: { count: 0 },
      commands: {
        add(state, by: number, context) {
          expectTypeOf(context).toEqualTypeOf<StoreCommandContext>();
          return state.count + by;
        },
      },
    }),
  );
  expectTypeOf(commands.add).returns.toEqualTypeOf<Promise<number>>();
});

it('accepts a machine of `quorate` only if its commands need no log index', () => {
  const plain = low.machine({ state: {}, commands: { none: () => 1 } });
  const indexed = low.machine({ state: {}, commands: { at: (_, __: null, { index }) => index } });
  expectTypeOf(plain).toExtend<Opened>();
  expectTypeOf(indexed).not.toExtend<Opened>();
});
