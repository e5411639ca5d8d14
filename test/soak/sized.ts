/**
 * Chooses a test's size by its tier. A file that imports this runs briefly in its own tier, and in
 * full in the soak tier. List it in scripts/test-runner/sized-files.mjs.
 */
export function sized<T>({ short, full }: { readonly short: T; readonly full: T }): T {
  return process.env.QUORATE_TIER === 'soak' ? full : short;
}
