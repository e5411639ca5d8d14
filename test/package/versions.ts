/** Lets newest.release.test.ts run the adapters' tests on the newest version of each library. */

export const usesNewest = Boolean(process.env.QUORATE_NEWEST);

/** @param spec a package with its pinned version, such as `fastify@5.12.10` */
export function orNewest(spec: string): string {
  return usesNewest ? spec.replace(/@[\d.]+$/, '@latest') : spec;
}
