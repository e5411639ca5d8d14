/** A source of randomness. In a simulation it is seeded, so that a run can be repeated. */
export interface Random {
  /** A uniformly distributed integer in 0 … 2^32 − 1. */
  uint32(): number;
  /** An integer in 0 … `limit` − 1, for a `limit` in 1 … 2^32. */
  below(limit: number): number;
  /** A number in [0, 1). */
  fraction(): number;
}

/** 96 random bits as text. */
export function randomId(random: Random): string {
  return [0, 1, 2].map(() => random.uint32().toString(36)).join('.');
}
