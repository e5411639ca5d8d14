/** Corrupt input from a peer or client is rejected with a coded error. */
import { expect, it } from 'vitest';
import { fuzzParser, parsers } from '../support/fuzz/parsers.ts';

it.each(Object.keys(parsers))(
  'the %s parser handles mutated input without an unexpected exception',
  (name) => {
    expect(() => fuzzParser(name, 1, 4_000)).not.toThrow();
  },
);
