/**
 * When the store had reached which revision, so that history expires even if no member lives as long as
 * its retention. The marks are replicated in a spare row of the cluster table: every release applies
 * that, it creates no revision, and a full store accepts it.
 */
import type { ClusterCommand, ClusterTable } from '../cluster-table.ts';

/** A cluster time, and the revision at that time. */
export type Mark = readonly [atMs: number, revision: number];

/** No member ever gets this id, so member lists leave the row out. */
const owner = Number.MAX_SAFE_INTEGER;
const marksPerRetention = 10;

export function readMarks(table: Pick<ClusterTable, 'ofMember'>): Mark[] {
  const pairs = table.ofMember(owner)?.name.matchAll(/(\d+):(\d+)/g) ?? [];
  return [...pairs].map(([, atMs, revision]) => [Number(atMs), Number(revision)]);
}

export function marksCommand(marks: readonly Mark[]): ClusterCommand {
  const name = marks.map((mark) => mark.join(':')).join();
  return { type: 'publish', id: BigInt(owner), member: owner, name, peerUrls: [], clientUrls: [] };
}

/**
 * The next step of the expiry: a revision to compact to, or the marks to store. Pure.
 * @param marks oldest first
 */
export function nextExpiry(
  marks: readonly Mark[],
  { revision, compactRevision }: { readonly revision: number; readonly compactRevision: number },
  { nowMs, retentionMs }: { readonly nowMs: number; readonly retentionMs: number },
): number | Mark[] | undefined {
  // A mark far ahead was made with a wrong clock.
  const useful = marks.filter(
    ([atMs, at]) => at > compactRevision && at <= revision && atMs < nowMs + retentionMs,
  );
  const expired = useful.findLast(([atMs]) => atMs <= nowMs - retentionMs);
  if (expired !== undefined) return expired[1];
  const [lastMs, last] = useful.at(-1) ?? [Number.NEGATIVE_INFINITY, Math.max(1, compactRevision)];
  if (revision === last || nowMs - lastMs < retentionMs / marksPerRetention) return undefined;
  return [...useful, [nowMs, revision]];
}
