/** A single-member cluster, which must make progress without any incoming messages. */
import { expect, it } from 'vitest';
import { openMemberOn } from '../../../src/member/open-member.ts';
import { World } from '../../../src/sim/world.ts';
import { encodeWrite, Registers } from './registers.ts';
import { seedsOr } from './run.ts';

/** Shorter than any wait for an election. */
const soonMs = 900;

it.each(seedsOr([601], [602, 603]))(
  'a single-member cluster serves requests soon after each restart, seed %i',
  async (seed) => {
    const world = new World({ seed, trap: true });
    const node = world.node('a');
    const answered: number[] = [];
    let opened = 0;
    node.run(async (ports) => {
      const peers = [{ name: 'a', address: 'a:7000' }];
      const member = await openMemberOn(ports, { name: 'a', dataDir: '', peers });
      const group = await member.group('registers', new Registers(() => {}));
      opened++;
      for (let i = 0; i < 5; i++) {
        answered.push(
          (await group.propose(encodeWrite({ key: 'k0', value: `v${i}` }), {
            timeoutMs: 60_000,
          })) as number,
        );
      }
    });
    for (let life = 1; life <= 6; life++) {
      await world.settleUntil(() => opened === life && answered.length === 5 * life, {
        limitMs: life === 1 ? 5000 : soonMs,
      });
      node.crash({ power: life % 2 === 0 ? 'lost' : 'kept' });
      node.restart();
    }
    expect(answered).toEqual(Array.from({ length: 30 }, (_, i) => i + 1));
  },
);

it.each([
  ['a secret', { secret: 'of both' }],
  ['no secret', {}],
])(
  'a founding member that restarts with an empty disk stops with wrong-incarnation when its former peer connects (%s)',
  async (_, secret) => {
    const world = new World({ seed: 604, trap: true });
    const joined: string[] = [];
    const ended: unknown[] = [];
    for (const name of ['a', 'b']) {
      world.node(name).run(async (ports) => {
        const options = { name, dataDir: '', listen: `${name}:7000`, ...secret };
        const member = await openMemberOn(
          ports,
          name === 'a' ? options : { ...options, join: ['a:7000'] },
        );
        void member.closed.then((error) => ended.push(error));
        await member.joined;
        joined.push(name);
      });
    }
    await world.settleUntil(() => joined.length === 2, { limitMs: 60_000 });
    world.node('a').crash({ power: 'lost' });
    world.node('a').volume.wipe();
    world.node('a').restart();
    await world.settleUntil(() => ended.length > 0, { limitMs: 60_000 });
    expect(ended).toMatchObject([{ code: 'wrong-incarnation' }]);
  },
);
