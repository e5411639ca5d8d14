/**
 * A member with a corrupt log repairs it from its peers. It regains everything that it had
 * acknowledged, and until then its votes and acknowledgements do not count.
 */
import { afterEach, describe, expect, it, vi } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import { MemberLog } from '../../../src/engine/log/member-log.ts';
import type { Member } from '../../../src/member/member.ts';
import { openMemberOn } from '../../../src/member/open-member.ts';
import { World } from '../../../src/sim/world.ts';
import { MemberWorld } from './member-world.ts';
import { loseTheOtherCopy, runLostCopy, runRepairs, runTurnedBit, trusted } from './repairs.ts';
import { seedsOr } from './run.ts';

afterEach(() => {
  vi.restoreAllMocks();
});

describe('a member with a corrupt log', () => {
  it.each(seedsOr([502, 1795238274019], [504, 505]))(
    'repairs itself from its peers, seed %i',
    runRepairs,
  );

  it('refuses to start if it has no peers', async () => {
    const world = new World({ seed: 510, trap: true });
    const node = world.node('d');
    let repair = false;
    let opened: Member | QuorateError | undefined;
    const ended = (result: Member | QuorateError): void => {
      opened = result;
    };
    node.run((ports) => {
      openMemberOn(ports, { name: 'd', dataDir: '', repair }).then(ended, ended);
    });
    const open = async (): Promise<Member | QuorateError> => {
      await world.settleUntil(() => opened !== undefined, { limitMs: 60_000 });
      let over = false;
      world.after(500, 'it writes and falls idle', () => {
        over = true;
      });
      await world.settleUntil(() => over, { limitMs: 60_000 });
      node.crash({ power: 'kept' });
      const result = opened!;
      opened = undefined;
      return result;
    };
    expect(await open()).not.toBeInstanceOf(QuorateError);
    node.volume.overwrite('log/0000000000000001.log', 4096, new Uint8Array(100));
    for (repair of [false, true]) {
      node.restart();
      expect(await open()).toMatchObject({ code: 'log-damaged' });
    }
  });
});

describe('a member that silently lost acknowledged entries', () => {
  it('learns of it from the leader, and stops with log-damaged or repairs itself', async () => {
    const world = new MemberWorld({ seed: 530, thinkMs: 20 });
    await world.allRunning();
    await world.until(() => world.leader() !== undefined, 60_000);
    const c = world.names.find((name) => name !== world.leader())!;
    const { volume } = world.node(c);
    await world.until(() => world.history.count('done') > 20, 60_000);
    const backup = volume.backup();
    const done = world.history.count('done');
    await world.until(() => world.history.count('done') > done + 5, 60_000);
    // Roll the disk back, as if its last syncs had not been durable.
    world.crash(c, 'kept');
    volume.restore(backup);
    world.restart(c);
    await world.until(() => world.life(c)?.ended !== undefined, 60_000);
    expect(world.life(c)?.ended).toMatchObject({ code: 'log-damaged' });
    world.options.set(c, { repair: true });
    world.restart(c);
    await world.allRunning();
    await world.until(() => trusted(world), 60_000);
    await world.finish();
  });
});

it('repairs its log when a single bit of a stored command has flipped', () => runTurnedBit(1));

describe('while a member is being repaired', () => {
  it('no member that lacks its acknowledged entries becomes leader', async () => {
    const world = new MemberWorld({ seed: 521, thinkMs: 20 });
    const { a, b, c } = await loseTheOtherCopy(world);
    await world.pass(20_000);
    expect(world.running(b)?.group.leadership.isLeader).toBe(false);
    expect(world.running(c)?.group?.leadership.isLeader ?? false).toBe(false);
    world.restart(a);
    await world.allRunning();
    await world.until(() => trusted(world), 60_000);
    await world.finish();
  });

  it('control: the election safety check fails when the member is made to forget that it lost entries', async () => {
    vi.spyOn(MemberLog.prototype, 'isSuspect').mockReturnValue(false);
    await expect(runLostCopy(524)).rejects.toThrow();
  });
});
