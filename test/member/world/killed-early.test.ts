/**
 * A process is killed right after a rename that a power loss could still undo. The next process
 * continues from what it finds, and whatever it acknowledges must survive that power loss.
 */
import { expect, it } from 'vitest';
import { openMemberOn } from '../../../src/member/open-member.ts';
import { World } from '../../../src/sim/world.ts';
import { encodeWrite, Registers } from './registers.ts';

/** What a power loss undoes depends on the seed. */
const seeds = Array.from({ length: 12 }, (_, at) => 640 + at);

it.each(['first-view', 'identity'])(
  'a new member that is killed right after it creates its %s file restarts, and keeps the writes that it then acknowledges',
  async (file) => {
    for (const seed of seeds) {
      let isWritten = false;
      let isNamed = false;
      const onEvent = (line: string): void => {
        isNamed ||= isWritten && line.endsWith('disk: rename');
        isWritten ||= line.includes(` to ${file}.tmp`);
      };
      const world = new World({ seed, trap: true, onEvent });
      const node = world.node('a');
      const answers: number[] = [];
      node.run(async (ports) => {
        const peers = [{ name: 'a', address: 'a:7000' }];
        const member = await openMemberOn(ports, { name: 'a', dataDir: '', peers });
        const group = await member.group('registers', new Registers(() => {}));
        answers.push((await group.propose(encodeWrite({ key: 'k', value: 'v' }))) as number);
      });
      await world.settleUntil(() => isNamed, { limitMs: 5000 });
      node.crash({ power: 'kept' });
      node.restart();
      await world.settleUntil(() => answers.length === 1, { limitMs: 5000 });
      node.crash({ power: 'lost' });
      node.restart();
      await world.settleUntil(() => answers.length === 2, { limitMs: 5000 });
      expect([seed, ...answers]).toEqual([seed, 1, 2]);
    }
  },
);
