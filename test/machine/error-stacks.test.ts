/** A command's error includes the stack of the line that threw it. */
import { expect, test } from 'vitest';
import { machine, Refusal } from '../../src/index.ts';
import { Driven } from './manual-driver.ts';

const careless = machine({
  state: { count: 0 },
  commands: {
    slip: (_state, names: { first: string } | null) => names!.first,
    refuse(): never {
      throw new Refusal('no', 'as was meant');
    },
  },
});

test("a command's error has the thrown exception and its stack as `cause`, unless the command threw a Refusal", () => {
  const driven = new Driven(careless);
  const slipped = driven.outcome('slip', null);
  const { cause } = (slipped as { readonly error: Error }).error;
  expect(cause).toBeInstanceOf(TypeError);
  expect((cause as Error).stack).toContain('error-stacks.test.ts');
  const refused = driven.outcome('refuse');
  expect((refused as { readonly error: Error }).error).not.toHaveProperty('cause');
});
