/**
 * The lifecycle of a cluster whose members always start with the same options: it bootstraps,
 * grows, shrinks and loses disks under load, without losing acknowledged writes.
 */
import { rm } from 'node:fs/promises';
import path from 'node:path';
import { afterAll, expect, test } from 'vitest';
import {
  type Member,
  machine,
  map,
  openMember,
  recoverLostMajority,
  type TypedGroup,
} from '../../src/index.ts';
import { temporaryDirectory } from '../../src/platform/files/temporary-directory.ts';
import { type Logger, silentLogger } from '../../src/ports/logger.ts';
import { freePorts } from '../processes/ports.ts';
import { patienceMs, until } from '../processes/waiting.ts';

const counters = machine({
  state: { values: map<string, number>() },
  commands: {
    inc({ values }, key: string) {
      const next = (values.get(key) ?? 0) + 1;
      values.set(key, next);
      return next;
    },
  },
  queries: { get: ({ values }, key: string) => values.get(key) ?? 0 },
});

/** One process, restarted with the same options as a service manager would. */
class Instance {
  readonly name: string;
  log = '';
  member!: Member;
  group: TypedGroup<typeof counters> | undefined;

  constructor(name: string) {
    this.name = name;
  }

  async start(directory: string, peers: readonly { name: string; address: string }[]) {
    const say = (_: unknown, text?: string): void => {
      this.log += `${text}\n`;
    };
    const logger: Logger = { ...silentLogger, warn: say, error: say, child: () => logger };
    this.log = '';
    this.group = undefined;
    const { name } = this;
    const dataDir = path.join(directory, name);
    const files = { segmentBytes: 2 ** 22, reserveBytes: 0, spareSegmentsMax: 0 };
    const settings = { log: files, entryBytesMax: 2 ** 20, replaceAfterMs: 2000 };
    const common = { secret: 'of all members', replaceLostDisk: true, tickMs: 30, settings };
    this.member = await openMember({ ...common, name, dataDir, peers, logger });
    this.member.group('counters', counters).then(
      (group) => {
        this.group = group;
      },
      () => {},
    );
  }

  get isVoter(): boolean {
    const { group, member } = this;
    const own = group && member.members().find(({ name }) => name === this.name);
    return own?.role === 'voter' && group!.status().configuration.voters.includes(member.id);
  }
}

const inTime = { timeoutMs: patienceMs };
const directory = await temporaryDirectory();
const all = ['a', 'b', 'c', 'd', 'e'].map((name) => new Instance(name));
const [a, b, c, d, e] = all as [Instance, Instance, Instance, Instance, Instance];
afterAll(async () => {
  await Promise.all(all.map(({ member }) => member?.close()));
  await directory.remove();
});

test('members that always start with the same options can bootstrap a cluster, grow it, shrink it, and recover from lost disks', async () => {
  const ports = await freePorts(all.length);
  const peers = all.map(({ name }, at) => ({ name, address: `127.0.0.1:${ports[at]}` }));
  const three = peers.slice(0, 3);
  const start = (each: Instance, told = three) => each.start(directory.path, told);
  const untilVoters = (...instances: Instance[]): Promise<void> =>
    until('all to vote', () => instances.every(({ isVoter }) => isVoter));

  // Start each member once the previous one logs that it is waiting for it.
  await start(a);
  await until('a to wait for b', () => /waiting.* b at /.test(a.log));
  await start(b);
  await until('b to wait for c', () => /waiting.* c at /.test(b.log));
  await start(c);
  await untilVoters(a, b, c);

  let counted = 0;
  let isLoaded = true;
  const load = (async () => {
    while (isLoaded) {
      const once = { ...inTime, idempotencyKey: `${counted}` };
      const answer = await a.group!.commands.inc('x', once).catch(() => undefined);
      if (answer !== undefined) expect(answer).toBe(++counted);
    }
  })();
  const untilMore = async (): Promise<void> => {
    const before = counted;
    await until('more to be counted', () => counted > before + 20);
  };

  await untilMore();
  await Promise.all([start(d, peers), start(e, peers)]);
  await untilVoters(a, b, c, d, e);
  await untilMore();
  for (const { member } of [d, e]) {
    await a.member.removeMember(member.id, inTime);
    expect(await member.closed).toMatchObject({ code: 'removed-member' });
  }
  await untilMore();

  const lose = async (...instances: Instance[]): Promise<void> => {
    await Promise.all(instances.map(({ member }) => member.close()));
    for (const { name } of instances)
      await rm(path.join(directory.path, name), { recursive: true });
    await Promise.all(instances.map((instance) => start(instance)));
  };
  await lose(c);
  await untilVoters(c);
  expect(c.member.id).toBe(6);
  await untilMore();
  isLoaded = false;
  await load;
  expect(await c.group!.queries.get('x', inTime)).toBe(counted);

  await lose(b, c);
  await until('what helps', () => [a, b, c].every(({ log }) => log.includes('quorate recover')));
  expect(() => b.member.engine).toThrow('not part of a cluster yet');
  expect(() => c.member.engine).toThrow('not part of a cluster yet');

  await a.member.close();
  await recoverLostMajority({ dataDir: path.join(directory.path, 'a') });
  await start(a);
  await untilVoters(a, b, c);
  for (const { group } of [a, b, c]) expect(await group!.queries.get('x', inTime)).toBe(counted);
});
