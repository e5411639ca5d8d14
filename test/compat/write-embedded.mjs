/** Three members with machines in memory and on disk, their sessions, and their backups. */
import { createWriteStream, mkdirSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import path from 'node:path';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { defineMachines, Sum, smallFiles, values } from './machines.mjs';

/** @typedef {import('quorate').TypedGroup<ReturnType<typeof defineMachines>['memory']>} Inventory */

/** @param {typeof import('quorate')} quorate @param {string} folder */
export async function writeEmbedded(quorate, folder) {
  const names = ['a', 'b', 'c'];
  const ports = await freePorts(names.length);
  const peers = names.map((name, i) => ({ name, address: `127.0.0.1:${ports[i]}` }));
  const members = await Promise.all(
    names.map((name) => {
      const dataDir = path.join(folder, 'embedded', name);
      return quorate.openMember({ ...smallFiles, name, dataDir, peers, tags: { of: name } });
    }),
  );
  const machines = defineMachines(quorate);
  const opened = await Promise.all(
    members.map(async (member) => ({
      memory: await member.group('memory', machines.memory),
      disk: await member.group('disk', machines.disk),
      tickets: await member.group('tickets', machines.tickets.second),
      sum: await member.group('sum', new Sum()),
    })),
  );
  const [first] = opened;
  if (first === undefined) throw new Error('nobody is there');
  for (const group of [first.memory, first.disk]) await fill(group);
  await sellOut(first.tickets);
  for (const by of [1, 2, 3]) {
    await first.sum.propose(Uint8Array.of(by), { session: { client: 'adder', sequence: by } });
  }
  await Promise.all(opened.flatMap((groups) => Object.values(groups).map((g) => g.readIndex())));

  const backups = path.join(folder, 'backups');
  mkdirSync(backups);
  const [member] = members;
  if (member !== undefined) {
    await quorate.backupFile(path.join(backups, 'member.backup')).write(member.backup());
  }
  await quorate.backupFile(path.join(backups, 'group.backup')).write(await first.memory.backup());
  const lines = [];
  for await (const line of await first.memory.export()) lines.push(`${line}\n`);
  writeFileSync(path.join(backups, 'memory.jsonl'), lines.join(''));

  const groups = Object.entries(first).map(([name, { machine, id }]) => {
    const hash = 'hash' in machine ? machine.hash() : undefined;
    return [name, { id, hash }];
  });
  await Promise.all(members.map((each) => each.close()));
  const source = quorate.backupDirectory({ dataDir: path.join(folder, 'embedded/b') });
  await pipeline(Readable.from(source), createWriteStream(path.join(backups, 'directory.backup')));
  return { embedded: { groups: Object.fromEntries(groups) } };
}

/** @param {Inventory} group */
async function fill({ commands }) {
  for (const [i, pair] of values.entries()) {
    await commands.put(pair, { session: { client: 'writer', sequence: i + 1 } });
  }
  // Enough commands for a snapshot, and a few more after it.
  for (let day = 1; day <= 12; day++) {
    await commands.file({ day, name: `n${day % 5}`, text: `${day}`.padEnd(500, '.') });
  }
  await commands.drop('gone', { idempotencyKey: 'drop gone' });
}

/**
 * Runs `sell` and `close` on version 1, then activates version 2. Release 0.1 resets `seats` then.
 */
async function sellOut(
  /** @type {import('quorate').TypedGroup<ReturnType<typeof defineMachines>['tickets']['second']>} */ group,
) {
  await group.commands.sell(3);
  await group.commands.close(undefined);
  while (group.machine.activeVersion < 2) await new Promise((resolve) => setTimeout(resolve, 20));
  await group.commands.sell(4);
}

/** @param {number} count */
export async function freePorts(count) {
  const servers = Array.from({ length: count }, () => createServer());
  /** @type {number[]} */
  const ports = [];
  for (const server of servers) {
    await new Promise((resolve) => server.listen(0, '127.0.0.1', () => resolve(undefined)));
    ports.push(/** @type {import('node:net').AddressInfo} */ (server.address()).port);
  }
  await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))));
  return ports;
}
