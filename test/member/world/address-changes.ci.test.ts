/** Address changes and joins, which must survive a crash at any point. */
import { describe, expect, it } from 'vitest';
import type { Member } from '../../../src/member/member.ts';
import { openMemberOn } from '../../../src/member/open-member.ts';
import { MemberWorld } from './member-world.ts';

describe('when all members change their addresses at once', () => {
  it('they find each other through the configured peers', async () => {
    const world = new MemberWorld({ seed: 601, thinkMs: 20 });
    await world.allRunning();
    await world.until(() => world.history.count('done') > 20, 60_000);
    for (const name of world.names) world.crash(name);
    const peers = world.names.map((name) => ({ name, address: `${name}:7100` }));
    for (const name of world.names) world.options.set(name, { peers });
    for (const name of world.names) world.restart(name);
    await world.allRunning();
    const done = world.history.count('done');
    await world.until(() => world.history.count('done') > done + 20, 60_000);
    await world.finish();
    // The new addresses are now replicated, so they no longer need to be configured.
    for (const name of world.names) {
      const { members } = world.running(name)!.engine.system.state;
      expect(members.map(({ address }) => address)).toEqual(['a:7100', 'b:7100', 'c:7100']);
    }
  });
});

describe('when all members have moved, and each knows some addresses but not their owners', () => {
  it('they identify the member at each address and reconnect', async () => {
    const world = new MemberWorld({ seed: 604, thinkMs: 20 });
    await world.allRunning();
    await world.until(() => world.history.count('done') > 20, 60_000);
    for (const name of world.names) world.crash(name);
    for (const name of world.names) {
      const join = world.names.map((other) => `${other}:7100`);
      const listen = `${name}:7100`;
      world.options.set(name, { join, listen, advertise: listen });
    }
    for (const name of world.names) world.restart(name);
    await world.allRunning();
    const done = world.history.count('done');
    await world.until(() => world.history.count('done') > done + 20, 60_000);
    await world.finish();
    const { members } = world.running('a')!.engine.system.state;
    expect(members.map(({ address }) => address)).toEqual(['a:7100', 'b:7100', 'c:7100']);
  });
});

describe('host names that resolve to new addresses', () => {
  it('are resolved again for each connection', async () => {
    const world = new MemberWorld({ seed: 605, thinkMs: 20 });
    await world.allRunning();
    await world.until(() => world.history.count('done') > 20, 60_000);
    for (const name of world.names) {
      world.crash(name);
      world.node(name).readdress();
      world.restart(name);
    }
    await world.allRunning();
    const done = world.history.count('done');
    await world.until(() => world.history.count('done') > done + 20, 60_000);
    await world.finish();
  });
});

describe('a process that crashes while it joins, and restarts', () => {
  it('is added to the cluster exactly once, whichever I/O call it crashed at', async () => {
    const died = new Set<string>();
    for (let call = 1; call < 80; call += 4) {
      const world = new MemberWorld({ seed: 610 + call, thinkMs: 50 });
      await world.allRunning();
      await world.until(() => world.leader() !== undefined, 60_000);
      const node = world.world.node('d');
      let member: Member | undefined;
      node.run((ports) => {
        const options = { name: 'd', dataDir: '', join: ['a:7000', 'b:7000'], listen: 'd:7000' };
        openMemberOn(ports, options).then(
          (opened) => {
            member = opened;
          },
          (error: unknown) => world.wrong.push(String(error)),
        );
      });
      node.crashAtCall(call);
      await world.until(() => !node.running || member !== undefined, 60_000);
      const members = () => world.running('a')?.engine.system.state.members ?? [];
      const known = members().some(({ name }) => name === 'd');
      const founded = node.volume.files().includes('identity');
      if (!node.running) died.add(`${known ? 'known' : 'unknown'}, ${founded ? 'founded' : 'not'}`);
      node.crash();
      member = undefined;
      node.restart();
      await world.until(() => member !== undefined, 60_000);
      await world.until(() => members().some(({ name }) => name === 'd'), 60_000);
      expect(world.running('a')!.engine.system.state.nextMemberId, `call ${call}`).toBe(5);
      node.crash();
    }
    // At least one crash came after the cluster had added d, but before d wrote its identity file.
    expect([...died]).toContain('known, not');
  });
});
