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

describe('a process with an empty directory', () => {
  it('bootstraps if all peers are empty and its name sorts first', () => {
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

  it('adopts the initial state of a cluster that lists this incarnation of the process', () => {
    const b = member({ a: [1, 10], b: [2, 11], c: [3, 12] });
    const { beginning: state } = b.cluster;
    expect(verdict({ b, c: 'refused' })).toEqual({ type: 'found', state });
  });

  it('joins a cluster that does not know it', () => {
    expect(verdict({ b: member({ b: [2, 11] }), c: 'refused' })).toEqual({ type: 'join' });
  });

  it('reports a lost disk if any peer knows its name with another incarnation', () => {
    const b = member({ a: [1, 9], b: [2, 11], c: [3, 12] });
    expect(verdict({ b, c: empty('c', 99) })).toEqual({ type: 'lost-disk' });
  });

  it('joins again after replacing an initial member, and never takes the old id', () => {
    expect(verdict({ b: member({ a: [4, 10], b: [2, 11] }, false) })).toEqual({ type: 'join' });
    const self = { ...own, incarnation: 20 };
    expect(verdict({ b: member({ a: [4, 20], b: [2, 11] }) }, self)).toEqual({ type: 'join' });
  });

  it('adopts an initial state from an older release only if no peer can contradict it', () => {
    const b = member({ a: [1, undefined], b: [2, 11], c: [3, undefined] }, false);
    expect(verdict({ b, c: 'refused' })).toEqual({ type: 'wait', for: ['c at c:1 (refused)'] });
    expect(verdict({ b, c: empty('c', 12) })).toMatchObject({ type: 'found' });
    const c = member({ a: [1, 5], b: [2, 11], c: [3, undefined] }, false);
    expect(verdict({ b, c })).toEqual({ type: 'lost-disk' });
  });
});
