/**
 * Rolling upgrades of the latest release's members under load. Every kind of state is preserved, and new
 * features activate once all members support them.
 */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, type TestContext } from 'vitest';
import { connect } from '../../src/client.ts';
import * as quorate from '../../src/index.ts';
import { freePorts } from '../processes/ports.ts';
import { Program } from '../processes/program.ts';
import { until } from '../processes/waiting.ts';
import { Load } from './load.ts';
import { defineMachines, values } from './machines.mjs';
import { latestRelease, releasedCheckout } from './released.ts';
import { type Length, rollout } from './rollout.ts';

const names = ['a', 'b', 'c'];

function newFolder(): string {
  const folder = mkdtempSync(path.join(tmpdir(), 'quorate-upgrade-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

export async function upgradeEmbedded(context: TestContext, length: Length) {
  const commands = length === 'long' ? 20 : 3;
  const released = await releasedCheckout(context, latestRelease);
  const folder = newFolder();
  const ports = await freePorts(names.length);
  const peers = names.map((name, i) => ({ name, address: `127.0.0.1:${ports[i]}` }));
  const script = fileURLToPath(new URL('./member.mjs', import.meta.url));
  const start = (name: string, checkout: string, version: number): Program => {
    const options = JSON.stringify({ name, peers, dataDir: path.join(folder, name) });
    const member = new Program(name, script, [checkout, `${version}`, options], 'serves now');
    onTestFinished(async () => void (await member.end('SIGKILL')));
    return member;
  };
  const members = names.map((name) => start(name, released, 1));
  await Promise.all(members.map((member) => member.ready()));

  const { memory, disk, tickets } = defineMachines(quorate);
  const machines = { memory, disk, tickets: tickets.second };
  const clientOf = (endpoints: readonly string[]) => {
    const client = connect({ endpoints, machines, requestTimeoutMs: 60_000 });
    onTestFinished(() => client.close());
    return client;
  };
  const client = clientOf(peers.map(({ address }) => address));
  for (const { commands } of [client.memory, client.disk]) {
    for (const pair of values) await commands.put(pair);
    for (let day = 1; day <= 12; day++) {
      await commands.file({ day, name: `n${day}`, text: `${day}`.padEnd(500, '.') });
    }
  }
  await client.tickets.commands.sell(3);
  await client.tickets.commands.close(undefined);
  const before = await client.memory.queries.all();
  expect(await client.disk.queries.all()).toEqual(before);

  const load = new Load(async (n) => {
    await client.memory.commands.put(['load', n]);
    await client.disk.commands.put(['load', n]);
  });
  for (const [i, checkout] of rollout(released, length)) {
    await load.more(commands);
    expect(await members[i]!.end('SIGTERM')).toBe(0);
    await load.more(commands);
    members[i] = await start(names[i]!, checkout, checkout === released ? 1 : 2).ready();
  }
  await load.more(commands);
  await load.stop();

  const things = new Map([...before.things, ['load', load.done]]);
  for (const { address } of peers) {
    const one = clientOf([address]);
    await until('version 2', async () => {
      const answer = one.tickets.queries.doubled(undefined, { timeoutMs: 60_000 });
      return (await answer.catch(() => -1)) === 6;
    });
    expect(await one.memory.queries.all()).toEqual({ ...before, things });
    expect(await one.disk.queries.all()).toEqual({ ...before, things });
    expect(await one.tickets.queries.sold()).toBe(3);
    expect(await one.tickets.queries.seats()).toBe(0);
  }
}
