/**
 * The suspects that a session is running, across all queues, because a crash ends a whole process.
 * Each such run is a trial, on the terms that `suspicion.ts` sets. The stored layout must stay
 * compatible.
 */
import type { NativeView } from '../view.ts';
import type { Claim, QueueWorker, Trial } from './queue-state.ts';
import type { Company, Terms } from './suspicion.ts';

/** Trials with the same limit share an entry, so that the record stays small. */
interface Group {
  /** The token of its first claim. */
  readonly id: number;
  readonly limit: number;
  count: number;
  /** From then on, the group restricts no other item. */
  untilMs: number;
  hadCompany: boolean;
}

interface Trials {
  readonly groups: Group[];
  peak: number;
}

const keyOf = (lease: string): string => `#trials/${lease}`;
const sizeOf = (groups: readonly Group[]): number =>
  groups.reduce((sum, { count }) => sum + count, 0);

export function hasTrials({ records }: NativeView, lease: string): boolean {
  return records.get(keyOf(lease)) !== undefined;
}

/** Whether one more suspect keeps the session within its limit and those of the running ones. */
export function hasRoomFor({ records, nowMs }: NativeView, lease: string, terms: Terms): boolean {
  const groups = records.get<Trials>(keyOf(lease))?.groups ?? [];
  const active = groups.filter(({ untilMs }) => terms.isStrict || untilMs > nowMs);
  const running = sizeOf(active);
  return running < terms.limit && active.every(({ limit }) => running < limit);
}

/** Whether the session runs an item of the worker's queue that must stay alone. */
export function isIsolated(view: NativeView, worker: Readonly<QueueWorker> | undefined): boolean {
  if (worker?.sole?.isAlone !== true) return false;
  const { groups } = view.records.get<Trials>(keyOf(worker.lease))!;
  return groupOf(groups, worker.sole).untilMs > view.nowMs;
}

/** Call it after the claim has been added to `worker`. */
export function beginTrial(
  view: NativeView,
  worker: QueueWorker,
  claim: Claim,
  terms: Terms,
): void {
  const { records, nowMs } = view;
  const { limit, isAlone } = terms;
  const key = keyOf(claim.lease);
  const trials =
    records.edit<Trials | undefined>(key) ?? records.set<Trials>(key, { groups: [], peak: 0 });
  const { groups } = trials;
  view.charge(100 * groups.length);
  let group = groups.find((each) => each.limit === limit && each.untilMs > nowMs);
  if (group === undefined) {
    group = { id: claim.token, limit, count: 0, untilMs: 0, hadCompany: false };
    groups.push(group);
  }
  group.count++;
  group.untilMs = Math.max(group.untilMs, nowMs + terms.durationMs);
  const running = sizeOf(groups);
  trials.peak = Math.max(trials.peak, running);
  if (running > 1 || worker.running > 1) for (const each of groups) each.hadCompany = true;
  claim.trial = { group: group.id, isAlone };
  if (worker.running === 1 || isAlone)
    worker.sole = { ...claim.trial, token: claim.token, ...(terms.isSpare && { isSpare: true }) };
}

/** Another item of the queue starts beside the worker's sole trial. */
export function addCompany(view: NativeView, worker: QueueWorker): void {
  groupOf(view.records.edit<Trials>(keyOf(worker.lease)).groups, worker.sole!).hadCompany = true;
  worker.sole = undefined;
}

export function endTrial({ records }: NativeView, worker: QueueWorker, claim: Claim): void {
  const { groups } = records.edit<Trials>(keyOf(claim.lease));
  const group = groupOf(groups, claim.trial!);
  if (--group.count === 0) groups.splice(groups.indexOf(group), 1);
  if (groups.length === 0) records.delete(keyOf(claim.lease));
  if (worker.sole?.token === claim.token) worker.sole = undefined;
  claim.trial = undefined;
}

/** Lets other items start beside a trial that has a group to itself, and keeps track of whether any did. */
export function endIsolation({ records }: NativeView, { lease, trial }: Claim): void {
  groupOf(records.edit<Trials>(keyOf(lease)).groups, trial!).untilMs = 0;
}

export function companyOf(
  { records }: NativeView,
  worker: QueueWorker,
  { lease, trial }: Claim,
): Company {
  if (trial === undefined) return { peak: 1, hadCompany: worker.hadSuspects === true };
  const { groups, peak } = records.get<Trials>(keyOf(lease))!;
  return { peak, hadCompany: groupOf(groups, trial).hadCompany };
}

function groupOf(groups: readonly Group[], { group }: Trial): Group {
  return groups.find(({ id }) => id === group)!;
}
