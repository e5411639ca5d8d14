/** The shortcut for items without traits must know every trait. */
import { expect, it } from 'vitest';
import { traitFields, traitsOf } from './item-traits.ts';

it.each(Object.keys(traitFields))('the trait %s is found by itself', (name) => {
  expect(traitsOf({ [name]: false })).toEqual({ [name]: false });
});
