/** A member whose log segments are smaller than the default entry size limit. */
import { expect, it } from 'vitest';
import { openMemberOn } from '../../../src/member/open-member.ts';
import { World } from '../../../src/sim/world.ts';
import { Registers } from './registers.ts';

it('rejects a command that its log cannot hold, and keeps running', async () => {
  const world = new World({ seed: 1, trap: true });
  const outcomes: unknown[] = [];
  world.node('a').run(async (ports) => {
    const peers = [{ name: 'a', address: 'a:7000' }];
    const settings = { log: { segmentBytes: 2 ** 18 } };
    const member = await openMemberOn(ports, { name: 'a', dataDir: '', peers, settings });
    const group = await member.group('g', new Registers(() => {}));
    for (const length of [200_000, 100_000]) {
      const command = JSON.stringify({ key: 'k', value: 'x'.repeat(length) });
      const applied = group.propose(new TextEncoder().encode(command)).then(() => 'applied');
      outcomes.push(await applied.catch(({ code }) => code));
    }
  });
  await world.settleUntil(() => outcomes.length === 2, { limitMs: 60_000 });
  expect(outcomes).toEqual(['entry-too-large', 'applied']);
});
