/**
 * Seeds fast-check, so that a commit's property tests pass or fail alike on every run. As with the
 * simulations, new seeds are tried by a soak test: properties.soak.test.ts.
 */
import * as fc from 'fast-check';

fc.configureGlobal({ seed: Number(process.env.QUORATE_PROPERTY_SEED ?? 1) });
