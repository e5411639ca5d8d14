/** What uses a store's space, as `quorate status` and the console show it. */

/** The result of `Operator.space`. */
export interface SpaceUsage {
  /** The bytes that count towards the quota, including history and the storage's overhead. */
  readonly usedBytes: number;
  /** Absent without a quota. */
  readonly quotaBytes?: number;
  /** The largest users, in descending order. A key's prefix ends at its first `/` or `:`. */
  readonly largest: readonly {
    readonly kind: 'prefix' | 'queue' | 'topic' | 'other';
    readonly name: string;
    readonly bytes: number;
  }[];
  /** A large store is still being counted, so `largest` is incomplete. Ask again. */
  readonly isPartial: boolean;
}
