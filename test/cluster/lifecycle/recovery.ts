/**
 * What `recover: 'auto'` adds to the search. A lease may expire in any state, so from each one a new
 * replica must be able to recover the store, whichever requests of the old cluster arrive meanwhile.
 */
import type { ClusterRecord } from '../../../src/cluster/record/record.ts';
import { changed, startAction } from './steps.ts';
import { type Rules, type State, storeId } from './world.ts';

const lease = { durationMs: 1, sessionTtlMs: 1, renewals: 1 };
const holder = { id: 1, name: '', address: '' };
const replacement = {
  recovery: { archive: 'a', restores: 0 },
  archive: 'b',
  nowMs: 0,
  loss: { atMs: 0, keptUntilMs: 0 },
};
const recoveries = new WeakMap<ClusterRecord, readonly ClusterRecord[]>();

export function checkRecovery(rules: Rules, state: State): void {
  const { record, delayed, replicas } = state;
  if (record?.state !== 'running') return;
  const stages = recoveries.get(record) ?? recover(rules, state);
  recoveries.set(record, stages);
  for (const request of [...delayed, ...replicas.map(({ pending }) => pending?.request)]) {
    if (request !== undefined && stages.some((stage) => changed(rules, stage, request)))
      throw new Error(`a ${request.type} changes the record after the revocation`);
  }
}

/** The record after each write of a recovery. */
function recover(rules: Rules, state: State): ClusterRecord[] {
  const leased = { ...state.record!, lease };
  const revoked = rules.revoked(leased, leased);
  const restored = revoked && rules.restored(revoked, revoked, replacement);
  if (restored === undefined || startAction({ ...state, record: restored }, {}).type !== 'restore')
    throw new Error('the store does not recover');
  const claim = { storeId, clusterId: 99, claimsAfter: restored.epoch, archive: 'b' };
  const claimed = rules.claimed(restored, claim, holder, undefined);
  const started = rules.confirmed(claimed, claim, { holder, archive: 'b' }) ?? claimed;
  if (claimed === undefined || rules.claimState(started, claim) !== 'won')
    throw new Error('the store does not recover');
  return [revoked!, restored, claimed, started!];
}
