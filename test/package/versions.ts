/** Lets newest.release.test.ts run the adapters' tests on the newest version of each library. */

/** @param spec a package with its pinned version, such as `fastify@5.12.10` */
export function orNewest(spec: string): string {
  return process.env.QUORATE_NEWEST ? spec.replace(/@[\d.]+$/, '@latest') : spec;
}
