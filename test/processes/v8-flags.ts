/**
 * The V8 flags that vitest.config.ts chooses for the Node processes that tests start. The list is
 * empty outside vitest, so benchmarks measure Node's defaults.
 */
export const v8Flags: readonly string[] = process.env.QUORATE_TEST_V8_FLAGS?.match(/\S+/g) ?? [];
