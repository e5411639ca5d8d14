import { describe, expect, it } from 'vitest';
import type { BootstrapStatus } from './bootstrap-status.ts';
import { judge, type PeerStatus, type Verdict } from './first-start.ts';
import { bootstrapState } from './initial-state.ts';

const founders = ['a', 'b', 'c'];
const empty = (name: string, incarnation: number): BootstrapStatus => {
  return { name, incarnation, founders, token: '' };
};
const own = { ...empty('a', 10), address: 'a:1' };

function verdict(status: Record<string, PeerStatus['status']>, self = own): Verdict {
  const heard = Object.entries(status).map(([name, each]) => {
    return { founder: { name, address: `${name}:1` }, status: each };
  });
  return judge(self, heard);
}

/** The status of an initial member, given the id and incarnation of each current member. */
function member(
  lives: Record<string, [id: number, incarnation: number | undefined]>,
  named = true,
) {
  const first = founders.map((name, i) => {
    return { name, address: `${name}:1`, ...(named ? { incarnation: 10 + i } : {}) };
  });
  const members = Object.entries(lives).map(([name, [id, incarnation]]) => {
    return { id, name, incarnation };
  });
  const cluster = { members, beginning: bootstrapState(first, 7) };
  return { name: 'b', incarnation: 11, cluster };
}

describe('a process that starts with an empty data directory', () => {
  it('bootstraps the cluster if no peer has data either, and its own name sorts first', () => {
    const found = verdict({ b: empty('b', 11), c: empty('c', 12) });
    expect(found).toMatchObject({
      type: 'found',
      state: { members: [{ id: 1, incarnation: 10 }, { incarnation: 11 }, { incarnation: 12 }] },
    });
    // Different incarnations produce a different cluster id.
    const other = verdict({ b: empty('b', 11), c: empty('c', 13) });
    const idOf = (each: Verdict) => each.type === 'found' && each.state.clusterId;
    expect(idOf(other)).not.toBe(idOf(found));
    const second = { ...empty('b', 11), address: 'b:1' };
    const waits = verdict({ a: empty('a', 10), c: empty('c', 12) }, second);
    expect(waits).toEqual({ type: 'wait', for: ['a to bootstrap the cluster'] });
  });

  it('waits for peers that do not respond or are configured differently', () => {
    const c = { ...empty('c', 12), founders: ['a', 'c'] };
    expect(verdict({ b: 'refused', c })).toEqual({
      type: 'wait',
      for: ['b at b:1 (refused)', 'c at c:1 (it is configured with different peers: a, c)'],
    });
    expect(verdict({ b: empty('c', 12), c: { ...empty('c', 12), token: 'x' } })).toEqual({
      type: 'wait',
      for: ['b at b:1 (that address belongs to c)', 'c at c:1 (it has a different clusterToken)'],
    });
  });

  it('adopts the initial membership of a cluster that was bootstrapped with this very process as a member', () => {
    const b = member({ a: [1, 10], b: [2, 11], c: [3, 12] });
    const { beginning: state } = b.cluster;
    expect(verdict({ b, c: 'refused' })).toEqual({ type: 'found', state });
  });

  it('joins a cluster that does not know it', () => {
    expect(verdict({ b: member({ b: [2, 11] }), c: 'refused' })).toEqual({ type: 'join' });
  });

  it('reports that it lost its disk if a peer has a member with the same name but another incarnation', () => {
    const b = member({ a: [1, 9], b: [2, 11], c: [3, 12] });
    expect(verdict({ b, c: empty('c', 99) })).toEqual({ type: 'lost-disk' });
  });

  it('joins as a new member, instead of taking the old id, when it has replaced an initial member of the same name', () => {
    expect(verdict({ b: member({ a: [4, 10], b: [2, 11] }, false) })).toEqual({ type: 'join' });
    const self = { ...own, incarnation: 20 };
    expect(verdict({ b: member({ a: [4, 20], b: [2, 11] }) }, self)).toEqual({ type: 'join' });
  });

  it('adopts an initial membership that lacks its incarnation (older release) only once all peers respond and none contradicts it', () => {
    const b = member({ a: [1, undefined], b: [2, 11], c: [3, undefined] }, false);
    expect(verdict({ b, c: 'refused' })).toEqual({ type: 'wait', for: ['c at c:1 (refused)'] });
    expect(verdict({ b, c: empty('c', 12) })).toMatchObject({ type: 'found' });
    const c = member({ a: [1, 5], b: [2, 11], c: [3, undefined] }, false);
    expect(verdict({ b, c })).toEqual({ type: 'lost-disk' });
  });
});
