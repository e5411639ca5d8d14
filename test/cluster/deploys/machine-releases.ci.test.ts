/** Releases of an `openMember({ cluster })` application that the deploy simulator does not generate. */
import { expect, test } from 'vitest';
import { type App, ledger, MachineFleet } from '../rigs/machine-fleet.ts';

const account = ledger();
const edited = ledger({ amount: 9 });
const diverged = { code: 'replica-diverged', message: expect.stringContaining('`version`') };
/** Takes a snapshot and compacts the log after a few payments. */
const compacting = { snapshotAfterBytes: 1_000, keptEntries: 2 };

function scenario(name: string, play: (fleet: MachineFleet) => Promise<void>, engine = {}): void {
  test(name, () => {
    const fleet = new MachineFleet(1, engine);
    return fleet.play(() => play(fleet));
  });
}

async function pay(app: App, group: string, count: number): Promise<void> {
  for (let id = 0; id < count; id++) await app.groups[group]!.commands.pay!(id);
}

async function totalOf(app: App, group = 'account'): Promise<number> {
  const entries = (await app.groups[group]!.queries.all!()) as [number, number][];
  return entries.reduce((sum, [, amount]) => sum + amount, 0);
}

scenario('a rejected canary leaves nothing behind, and its volume works again', async (fleet) => {
  const old = await fleet.add({ account });
  await pay(old, 'account', 3);
  for (const wrong of [edited, ledger({ command: 'renamed' })]) {
    const canary = await fleet.start({ account: wrong, added: account });
    expect(canary.error?.message).toContain('`version`');
    expect([old.member.members().length, old.member.groups().length]).toEqual([1, 1]);
    const again = await fleet.add({ account }, { volumeOf: canary });
    expect(await totalOf(again)).toBe(30);
    await fleet.stop(again);
  }
});

scenario('a group that a rejected canary has created hinders nothing', async (fleet) => {
  for (let n = 0; n < 3; n++) await fleet.add({ account });
  await pay(fleet.apps[0]!, 'account', 3);
  const added = ledger({ command: 'draft', on: 'disk', fields: { note: '' } });
  const canary = await fleet.start({ added, account: edited });
  expect(canary.error).toMatchObject(diverged);
  expect(fleet.apps[0]!.member.groups().map(({ name }) => name)).toEqual(['account', 'added']);
  await fleet.stop(await fleet.add({ account }, { volumeOf: canary }));
  await fleet.deploy({ account });
  await fleet.stopAll();
  const last = await fleet.add({ account });
  await fleet.cluster.sleep(2_000);
  fleet.kill(last);
  await fleet.cluster.restore({ force: true });
  expect(await totalOf(await fleet.add({ account }))).toBe(30);
});

scenario('the next release can define the group of a rejected canary otherwise', async (fleet) => {
  await pay(await fleet.add({ account }), 'account', 3);
  const added = ledger({ command: 'draft', fields: { note: '' } });
  expect((await fleet.start({ added, account: edited })).error).toMatchObject(diverged);
  const fixed = await fleet.add({ added: account, account });
  await pay(fixed, 'added', 1);
  await fleet.deploy({ added: account, account });
  expect(await totalOf(fleet.apps[0]!, 'added')).toBe(10);
});

scenario(
  'state can move to disk, but not beside replicas that have it in memory',
  async (fleet) => {
    const onDisk = ledger({ on: 'disk' });
    await pay(await fleet.add({ account }), 'account', 3);
    await fleet.cluster.sleep(1_500);
    expect((await fleet.start({ account: onDisk })).error).toMatchObject(diverged);
    await fleet.stopAll();
    for (let n = 0; n < 2; n++)
      expect(await totalOf(await fleet.add({ account: onDisk }))).toBe(30);
  },
);

for (const on of ['memory', 'disk'] as const) {
  scenario(`an edited restart after a crash leaves state in ${on} intact`, async (fleet) => {
    const volumeOf = await fleet.add({ account: ledger({ on }) });
    await pay(volumeOf, 'account', 3);
    await fleet.cluster.sleep(1_500);
    fleet.kill(volumeOf);
    const wrong = await fleet.start({ account: ledger({ on, amount: 9 }) }, { volumeOf });
    expect(wrong.error).toMatchObject(diverged);
    expect(await totalOf(await fleet.add({ account: ledger({ on }) }, { volumeOf }))).toBe(30);
  });
}

scenario('`repair` lets a lone member accept a replay that differs', async (fleet) => {
  await pay(await fleet.add({ account }), 'account', 3);
  await fleet.stopAll();
  expect((await fleet.start({ account: edited })).error).toMatchObject(diverged);
  expect(await totalOf(await fleet.add({ account: edited }, { repair: true }))).toBe(27);
});

scenario('the advice to a lone member whose replay differs works', async (fleet) => {
  await pay(await fleet.add({ account }), 'account', 3);
  await fleet.stopAll();
  const next = ledger({ from: edited });
  expect((await fleet.start({ account: next })).error?.message).toContain('`repair: true`');
  await fleet.add({ account: next }, { repair: true });
  await fleet.stopAll();
  for (let n = 0; n < 2; n++) expect(await totalOf(await fleet.add({ account: next }))).toBe(27);
});

scenario('unwritten fields can be added, changed and removed in rolling deploys', async (fleet) => {
  for (let n = 0; n < 3; n++) await fleet.add({ account });
  let count = 0;
  for (const fields of [{ note: 'a' }, { note: 'b' }, {}]) {
    for (const old of [...fleet.apps]) {
      await (await fleet.add({ account: ledger({ fields }) })).groups.account!.commands.pay!(
        count++,
      );
      await fleet.cluster.sleep(1_500);
      for (const app of fleet.apps) expect(await totalOf(app)).toBe(10 * count);
      await fleet.stop(old);
    }
  }
});

scenario(
  'a start that a snapshot rejects names `version`, and leaves the record as it was',
  async (fleet) => {
    await pay(await fleet.add({ account }), 'account', 100);
    await fleet.deploy({ account, other: account });
    await fleet.stopAll();
    const { claim, state, epoch } = fleet.cluster.record!;
    const { error } = await fleet.start({ account: ledger({ fields: { note: '' } }) });
    expect(error).toMatchObject({ code: 'wrong-machine', message: diverged.message });
    const after = fleet.cluster.record!;
    expect([after.claim, after.state, after.epoch]).toEqual([claim, state, epoch]);
  },
  compacting,
);

scenario(
  'a command that most voters have been rolled back from waits, and stops none of them',
  async (fleet) => {
    for (let n = 0; n < 3; n++) await fleet.add({ account: ledger({ extras: ['refund'] }) });
    const [first, second, last] = fleet.apps as [App, App, App];
    const { commands } = last.groups.account!;
    await commands.refund!();
    await pay(last, 'account', 100);
    for (const old of [first, second]) {
      await fleet.add({ account });
      await fleet.stop(old);
    }
    const refund = commands.refund!(undefined, { timeoutMs: 100 });
    await expect(refund).rejects.toMatchObject({ code: 'version-not-active' });
    for (const app of fleet.apps) expect(await totalOf(app)).toBe(1_000);
  },
  compacting,
);

scenario('replicas that all crashed before a hash was logged become ready again', async (fleet) => {
  for (let n = 0; n < 3; n++) await fleet.add({ account });
  const crashed = [...fleet.apps];
  await pay(crashed[0]!, 'account', 3);
  for (const app of crashed) fleet.kill(app);
  const back = crashed.slice(1).map((volumeOf) => fleet.add({ account }, { volumeOf }));
  for (const app of await Promise.all(back)) expect(await totalOf(app)).toBe(30);
});

scenario('an edit that the log does not show loses a tie, even on the leader', async (fleet) => {
  const old = await fleet.add({ account });
  const canary = await fleet.add({ account: edited });
  await old.groups.account!.transferLeadership(canary.member.id);
  await pay(old, 'account', 1);
  await fleet.cluster.sleep(3_000);
  expect(canary.groups.account!.quarantine).toMatchObject(diverged);
  await expect(canary.member.ready()).rejects.toMatchObject(diverged);
  const local = canary.groups.account!.queries.all!(undefined, { consistency: 'local' });
  await expect(local).rejects.toMatchObject(diverged);
  expect(await totalOf(old)).toBe(10);
});

scenario(
  'a command added without a version works once all have it, and then stays',
  async (fleet) => {
    const old = await fleet.add({ account });
    const { commands } = (await fleet.add({ account: ledger({ extras: ['refund'] }) })).groups
      .account!;
    await expect(commands.refund!(undefined, { timeoutMs: 100 })).rejects.toMatchObject({
      code: 'version-not-active',
      details: { members: [old.member.name] },
    });
    const waiting = commands.refund!();
    await fleet.stop(old);
    expect(await waiting).toBe('refund');
    expect((await fleet.start({ account })).error).toMatchObject({ code: 'wrong-machine' });
    expect(await commands.refund!()).toBe('refund');
  },
);

scenario("a canary's first command does not activate its version", async (fleet) => {
  const old = await fleet.add({ account });
  const canary = await fleet.add({ account: ledger({ from: account, extras: ['refund'] }) });
  const refund = canary.groups.account!.commands.refund!(undefined, { timeoutMs: 100 });
  await expect(refund).rejects.toMatchObject({ code: 'version-not-active' });
  await pay(old, 'account', 1);
});

for (const on of ['memory', 'disk'] as const) {
  scenario(
    `an omitted group in ${on} outlives all replicas, a restore and a late opening`,
    async (fleet) => {
      const savings = ledger({ on });
      await pay(await fleet.add({ account, savings }), 'savings', 100);
      await fleet.deploy({ account });
      // Another group makes the backup take a new snapshot, from the passive replica.
      await fleet.deploy({ account, other: account });
      expect(fleet.apps[0]!.member.groups().map(({ open }) => open)).toEqual([true, false, true]);
      await fleet.stopAll();
      const last = await fleet.add({ account });
      await fleet.cluster.sleep(2_000);
      fleet.kill(last);
      await fleet.cluster.restore({ force: true });
      await fleet.add({ account });
      const late = await fleet.add({ account });
      await fleet.open(late, 'savings', savings);
      expect(await totalOf(late, 'savings')).toBe(1_000);
      await fleet.cluster.sleep(2_000);
      expect(late.groups.savings!.leadership.isLeader).toBe(true);
      await late.member.deleteGroup('savings');
      await fleet.stopAll();
      const sealed = fleet.cluster.record!.sealed!.groups.map(({ name }) => name);
      expect(sealed).toEqual(['account', 'other']);
    },
    compacting,
  );
}

scenario('the last member that runs a group logs its hashes before it leaves', async (fleet) => {
  const old = await fleet.add({ account, savings: account });
  await fleet.add({ account });
  await pay(old, 'savings', 3);
  await fleet.stop(old);
  expect((await fleet.start({ account, savings: edited })).error).toMatchObject(diverged);
});

scenario('an edited canary does not decide the hash of an omitted group', async (fleet) => {
  const old = await fleet.add({ account, savings: account });
  await pay(old, 'savings', 2);
  for (let n = 0; n < 3; n++) await fleet.add({ account });
  await fleet.cluster.sleep(2_000);
  // The crash leaves this payment without a logged hash.
  await pay(old, 'savings', 3);
  fleet.kill(old);
  while (fleet.apps[0]!.member.members().length > 3) await fleet.cluster.sleep(100);
  expect((await fleet.start({ account, savings: edited })).error).toMatchObject(diverged);
  expect(await totalOf(await fleet.add({ account, savings: account }), 'savings')).toBe(30);
});

scenario('a withdrawn canary does not decide the hash of an omitted group', async (fleet) => {
  await pay(await fleet.add({ account, savings: account }), 'savings', 3);
  await fleet.deploy({ account });
  await fleet.add({ account });
  await fleet.add({ account });
  await fleet.stop(await fleet.add({ account, savings: ledger({ counts: true }) }));
  expect(await totalOf(await fleet.add({ account, savings: account }), 'savings')).toBe(30);
});

scenario(
  'a replica is rejected if it omits a group whose state is in its own store',
  async (fleet) => {
    const savings = ledger({ on: 'disk' });
    const first = await fleet.add({ account, savings });
    await pay(first, 'savings', 100);
    await fleet.stopAll();
    const { error } = await fleet.start({ account }, { volumeOf: first });
    expect(error?.message).toMatch(/does not open group savings.*deleteGroup/);
    expect(await totalOf(await fleet.add({ account, savings }), 'savings')).toBe(1_000);
  },
  compacting,
);

scenario('a program that opens groups as it needs them, without ready(), works', async (fleet) => {
  await pay(await fleet.add({ account, savings: account }), 'savings', 2);
  await fleet.stopAll();
  const lazy = await fleet.add({ account }, { skipsReady: true });
  await fleet.cluster.sleep(2_000);
  expect(fleet.cluster.record!.state).toBe('sealed');
  await pay(lazy, 'account', 1);
  expect(fleet.cluster.record!.state).toBe('running');
  await fleet.open(lazy, 'savings', account);
  expect(await totalOf(lazy, 'savings')).toBe(20);
  await fleet.add({ account, savings: account, added: account });
});

scenario('members can all be opened before any opens a group', async (fleet) => {
  await pay(await fleet.add({ account }), 'account', 2);
  await fleet.stopAll();
  const apps = await Promise.all([1, 2, 3].map(() => fleet.add({}, { skipsReady: true })));
  await Promise.all(apps.map((app) => fleet.open(app, 'account', account)));
  for (const app of apps) expect(await totalOf(app)).toBe(20);
});

scenario('machines are rejected by a store: running, sealed, and on its volume', async (fleet) => {
  const { cluster } = fleet;
  const rejected = { code: 'wrong-cluster', message: expect.stringContaining('holds a store') };
  const replica = cluster.start();
  await replica.opened;
  expect((await fleet.start({ account })).error).toMatchObject(rejected);
  await cluster.stop(replica);
  const { record } = cluster;
  // The simulator keeps stores apart from the disk.
  replica.node.run(({ disk }) => disk.makeDirectory('store/kv', () => {}));
  replica.node.restart();
  await cluster.sleep(100);
  replica.node.crash();
  for (const options of [{}, { volumeOf: replica }])
    expect((await fleet.start({ account }, options)).error).toMatchObject(rejected);
  expect(cluster.record).toEqual(record);
});

scenario('a store is rejected by machines: running, sealed, and on their volume', async (fleet) => {
  const { cluster } = fleet;
  const rejected = { code: 'wrong-cluster', message: expect.stringContaining('state machines') };
  const first = await fleet.add({ account });
  await pay(first, 'account', 1);
  await expect(cluster.start().opened).rejects.toMatchObject(rejected);
  await fleet.stopAll();
  await expect(cluster.start().opened).rejects.toMatchObject(rejected);
  const volumeOf = { node: first.node, options: {} } as never;
  await expect(cluster.start({}, volumeOf).opened).rejects.toMatchObject(rejected);
  expect(cluster.record).toMatchObject({ state: 'sealed', epoch: 1 });
  const { member } = await fleet.add({ account });
  expect(member.groups().map(({ name }) => name)).toEqual(['account']);
});
