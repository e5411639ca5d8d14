/**
 * Runs the batch and parser fuzzers with new seeds for the soak's duration. A failure names its
 * seed.
 */
import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { soakDurationMs } from '../../soak/duration.ts';
import { fuzz } from '../support/fuzz/harness.ts';
import { fuzzParser, parsers } from '../support/fuzz/parsers.ts';

it('fuzzing keeps replicas identical and the cost of log entries bounded, and parsers reject bad input', async () => {
  const names = Object.keys(parsers);
  const firstSeed = Date.now();
  let seed = firstSeed;
  for (const endMs = performance.now() + soakDurationMs; performance.now() < endMs; seed++) {
    const options =
      seed % 20 === 0 ? { entries: 80, amplifying: 0.3 } : { entries: 600, amplifying: 0 };
    expect(() => fuzz(seed, options), `seed ${seed}`).not.toThrow();
    fuzzParser(names[seed % names.length]!, seed, 30_000);
    await setImmediate();
  }
  process.stdout.write(`fuzzers: ${seed - firstSeed} seeds from ${firstSeed} passed\n`);
});
