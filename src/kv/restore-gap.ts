/** How a restore from a bucket shows in a store's revisions. */

/**
 * Each restore raises the revision by this much, which is more than a store can issue between
 * restores. Fencing tokens therefore keep growing even if writes were lost.
 */
export const revisionsPerRestore = 1e10;
