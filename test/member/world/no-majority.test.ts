/** Errors and logs without a quorum say that there is no leader, and who is unreachable. */
import { expect, it } from 'vitest';
import type { Member } from '../../../src/member/member.ts';
import { openMemberOn } from '../../../src/member/open-member.ts';
import type { MemberOptions } from '../../../src/member/options.ts';
import { type Logger, silentLogger } from '../../../src/ports/logger.ts';
import type { Ports } from '../../../src/ports/ports.ts';
import { World } from '../../../src/sim/world.ts';
import { openStoreOn } from '../../store/support/open-store-on.ts';
import { encodeWrite, Registers } from './registers.ts';

const names = ['a', 'b', 'c'];
const peers = names.map((name) => ({ name, address: `${name}:7000` }));
const missing =
  /the group has no leader, and there is no connection to b at b:7000 \(.+\), c at c:7000 \(.+\)$/;

/** Runs `open` on each of three machines, at every start. */
async function openThree<Opened>(
  seed: number,
  open: (ports: Ports, options: MemberOptions) => Promise<Opened>,
) {
  const world = new World({ seed, trap: true });
  const opened = new Map<string, Opened>();
  const said: string[] = [];
  const say = (_: unknown, text?: string): void => void said.push(text ?? '');
  const logger: Logger = { ...silentLogger, info: say, warn: say, child: () => logger };
  for (const name of names) {
    world.node(name).run(async (ports) => {
      const options = { name, dataDir: '', peers, secret: 'of all' };
      opened.set(name, await open(ports, name === 'a' ? { ...options, logger } : options));
    });
  }
  await world.settleUntil(() => opened.size === 3, { limitMs: 60_000 });
  const fails = async (work: () => Promise<unknown>): Promise<unknown> => {
    let error: unknown;
    work().catch((thrown: unknown) => {
      error = thrown;
    });
    await world.settleUntil(() => error !== undefined, { limitMs: 60_000 });
    return error;
  };
  const crashOthers = (): void => {
    for (const name of ['b', 'c']) world.node(name).crash({ power: 'lost' });
  };
  return { world, first: opened.get('a')!, said, fails, crashOthers };
}

it("without a quorum, a Raft group's calls fail with errors that explain it, and the loss of quorum is logged once", async () => {
  const { world, first, said, fails, crashOthers } = await openThree(
    811,
    async (ports, options) => {
      const member: Member = await openMemberOn(ports, options, {});
      return member.group('registers', new Registers(() => {}));
    },
  );
  const majority = (): string[] => said.filter((text) => text.includes('quorum'));
  crashOthers();
  world.runFor(3000);
  expect(majority()).toEqual([]);
  const options = { timeoutMs: 3000 };
  const write = encodeWrite({ key: 'k0', value: 'v' });
  const message = expect.stringMatching(missing);
  expect(await fails(() => first.propose(write, options))).toMatchObject({ message });
  const read = await fails(() => first.read((machine) => machine.read('k0'), options));
  expect(read).toMatchObject({ code: 'timeout', message });
  world.runFor(60_000);
  expect(majority()).toEqual([
    expect.stringMatching(/no connection to b at b:7000 \(.+\), c at c:/),
  ]);
  world.node('b').restart();
  await world.settleUntil(() => majority().length === 2, { limitMs: 60_000 });
  expect(majority()[1]).toBe('quorum restored: a majority of the members is reachable again');
});

it('store errors explain the lost quorum, and keep the error code `timeout`', async () => {
  const {
    world,
    first: store,
    fails,
    crashOthers,
  } = await openThree(812, (ports, options) => {
    return openStoreOn(ports, options);
  });
  crashOthers();
  world.runFor(3000);
  const message = expect.stringMatching(missing);
  const late = { code: 'timeout', message };
  expect(await fails(() => store.put('x', '1'))).toMatchObject(late);
  expect(await fails(() => store.get('x', { timeoutMs: 300 }))).toMatchObject(late);
});
