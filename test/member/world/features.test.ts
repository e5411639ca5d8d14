/** Features activate once all members support them, at one entry per group, and stay active. */
import { expect, test } from 'vitest';
import { SystemMachine } from '../../../src/engine/cluster/system-machine.ts';
import { GroupState } from '../../../src/engine/group/state.ts';
import type { CommandContext, Machine } from '../../../src/index.ts';
import type { Group } from '../../../src/member/groups/group.ts';
import type { Member } from '../../../src/member/member.ts';
import { openMemberOn } from '../../../src/member/open-member.ts';
import { World } from '../../../src/sim/world.ts';

const feature = 'release-0.10';

/** Records whether the feature was active for each command. */
class Noting implements Machine {
  noted: boolean[] = [];
  apply(_command: Uint8Array, context: CommandContext) {
    this.noted.push(context.features?.has(feature) === true);
    return { ok: true, value: this.noted.length } as const;
  }
  snapshot() {
    return [new TextEncoder().encode(JSON.stringify(this.noted))].values();
  }
  restore() {
    const chunk = (bytes: Uint8Array) => {
      this.noted = JSON.parse(new TextDecoder().decode(bytes));
    };
    return { chunk, finish() {} };
  }
}

test('a cluster feature activates once all members have reported support, at the same log index on each, and survives restarts', async () => {
  const world = new World({ seed: 77, trap: true });
  const names = ['a', 'b', 'c'];
  const members = new Map<string, Member>();
  const groups = new Map<string, Group<Noting>>();
  const peers = names.map((name) => ({ name, address: `${name}:7000` }));
  const start = (name: string): void =>
    world.node(name).run(async (ports) => {
      // With operator-managed membership, two members can start without the third.
      const isOperated = true;
      const tuning = { engine: { snapshotAfterBytes: 100, keptEntries: 2 }, isOperated };
      const member = await openMemberOn(ports, { name, dataDir: '', peers }, tuning);
      members.set(name, member);
      groups.set(name, await member.group('noting', new Noting(), { timeoutMs: 60_000 }));
    });
  const knows = (name: string): boolean =>
    groups.has(name) && members.get(name)!.engine.knows(feature);
  const propose = async (): Promise<void> => {
    let done = false;
    void groups
      .get('a')!
      .propose(Uint8Array.of(1), { timeoutMs: 60_000 })
      .then(() => {
        done = true;
      });
    await world.settleUntil(() => done, { limitMs: 60_000 });
  };

  start('a');
  start('b');
  await world.settleUntil(() => groups.size === 2, { limitMs: 60_000 });
  await propose();
  world.runFor(5000);
  expect(['a', 'b'].map(knows)).toEqual([false, false]);
  expect(members.get('a')!.engine.isAtMinimumLevel).toBe(true);
  start('c');
  await world.settleUntil(() => names.every(knows), { limitMs: 60_000 });
  for (let n = 0; n < 20; n++) await propose();
  const expected = [false, ...Array.from({ length: 20 }, () => true)];
  const same = (): boolean =>
    names.every((name) => `${groups.get(name)?.machine.noted}` === `${expected}`);
  await world.settleUntil(same, { limitMs: 60_000 });

  for (const name of names) world.node(name).crash({ power: 'lost' });
  groups.clear();
  for (const name of names) world.node(name).restart();
  await world.settleUntil(() => names.every(knows) && same(), { limitMs: 60_000 });
  await propose();
  expected.push(true);
  await world.settleUntil(same, { limitMs: 60_000 });
});

test('a process that lacks an active feature cannot join, and the error names it', () => {
  const state = { clusterId: 1, members: [], removed: [], groups: [] };
  const system = new SystemMachine({ ...state, nextMemberId: 1, nextGroupId: 1 }, () => {});
  const context = { index: 2, term: 1, timeMs: 0, features: new Set([feature] as const) };
  const join = (name: string, features?: readonly string[]) => {
    const facts = { name, incarnation: name.length, address: `${name}:1`, tags: {}, features };
    const command = new TextEncoder().encode(JSON.stringify({ type: 'add-member', ...facts }));
    return system.apply(command, context);
  };
  const details = { feature };
  expect(join('old')).toMatchObject({ ok: false, error: { code: 'version-mismatch', details } });
  expect(join('other', ['another'])).toMatchObject({ error: { code: 'version-mismatch' } });
  expect(join('newer', ['another', feature])).toMatchObject({ ok: true });
});

test("a group's encoded state includes its active cluster features, and uses format version 1 if there are none", () => {
  const encoded = (state: GroupState) => Buffer.concat([...iterate(state.encode())]);
  const state = new GroupState();
  state.timeMs = 7;
  expect(encoded(state)[0]).toBe(1);
  state.features = new Set([feature] as const);
  const bytes = encoded(state);
  expect(bytes[0]).toBe(2);
  const again = new GroupState();
  again.decode(bytes);
  expect([again.timeMs, [...again.features]]).toEqual([7, [feature]]);
  const later = Buffer.from(bytes);
  later.write('q', bytes.indexOf(feature));
  expect(() => again.decode(later)).toThrow(expect.objectContaining({ code: 'version-mismatch' }));
});

function* iterate<Value>(iterator: Iterator<Value, void>): Generator<Value, void> {
  for (let next = iterator.next(); next.done !== true; next = iterator.next()) yield next.value;
}
