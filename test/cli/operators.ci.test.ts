/** The commands for operators, against a server and against a member that an application embeds. */
import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import path, { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { temporaryDirectory } from '../../src/platform/files/temporary-directory.ts';
import { silentLogger } from '../../src/ports/logger.ts';
import { type OperatedMember, openStore, type Store } from '../../src/store.ts';
import { startServer } from '../etcd/in-process-server.ts';
import { freePorts } from '../processes/ports.ts';
import { v8Flags } from '../processes/v8-flags.ts';
import { patienceMs, until } from '../processes/waiting.ts';

const program = path.resolve(import.meta.dirname, '../../dist/cli/main.js');

interface Home {
  readonly access: readonly string[];
  stop(): Promise<void>;
}

async function server(): Promise<Home> {
  const { endpoint, stop } = await startServer();
  return { access: ['--endpoints', endpoint], stop };
}

async function embedded(): Promise<Home> {
  const directory = await temporaryDirectory();
  const [port] = await freePorts(1);
  const listen = `127.0.0.1:${port}`;
  const [dataDir, secretFile] = ['a', 'secret'].map((name) => join(directory.path, name));
  writeFileSync(secretFile!, 'a secret of the members\n');
  const store = await openStore({
    name: 'own',
    dataDir: dataDir!,
    listen,
    secret: 'a secret of the members',
    tickMs: 10,
    logger: silentLogger,
  });
  const stop = async (): Promise<void> => {
    await store.close();
    await directory.remove();
  };
  return { access: ['--member', listen, '--secret-file', secretFile!], stop };
}

class Run {
  out = '';
  err = '';
  readonly #child: ReturnType<typeof spawn>;
  readonly ended: Promise<number | null>;

  constructor(args: readonly string[], input = '') {
    this.#child = spawn(process.execPath, [...v8Flags, program, ...args]);
    this.#child.stdout!.on('data', (bytes) => {
      this.out += bytes;
    });
    this.#child.stderr!.on('data', (bytes) => {
      this.err += bytes;
    });
    // A command that does not read its input may already have exited.
    this.#child.stdin!.on('error', () => {}).end(input);
    this.ended = new Promise((resolve) => this.#child.once('close', resolve));
  }

  /** Waits for the command to exit, and returns its exit code and output. */
  async result(): Promise<{ readonly code: number | null; readonly out: string }> {
    const code = await this.ended;
    return { code, out: this.out || this.err };
  }

  stop(): void {
    this.#child.kill('SIGTERM');
  }
}

describe.each([
  ['a server', server],
  ['an embedded member', embedded],
] as const)('the CLI, connected to %s', (_, start) => {
  let home: Home;
  beforeAll(async () => {
    home = await start();
  });
  afterAll(() => home?.stop());

  const command = (args: readonly string[], input?: string): Run => {
    const [verb, ...rest] = args;
    return new Run([verb!, ...home.access, '--timeout=60s', ...rest], input);
  };
  const quorate = (args: readonly string[], input?: string) => command(args, input).result();

  test('lists the members and the leader in `status`', async () => {
    const { code, out } = await quorate(['status', '--json']);
    expect(code).toBe(0);
    const { healthy, members } = JSON.parse(out);
    expect(healthy).toBe(true);
    expect(members).toMatchObject([{ name: 'own', leader: true, reachable: true, role: 'voter' }]);
    expect((await quorate(['status'])).out).toMatch(/NAME.*\nown .*leader .*online/);
  });

  test('puts, gets, watches and deletes keys', async () => {
    const watching = command(['watch', '--prefix', 'users/', '--after', '1', '--json']);
    expect((await quorate(['put', 'users/1', 'Ada'])).code).toBe(0);
    expect((await quorate(['put', 'users/2'], 'Grace\n')).code).toBe(0);
    expect(await quorate(['get', 'users/1'])).toEqual({ code: 0, out: 'Ada\n' });
    const all = await quorate(['get', '--prefix', 'users/', '--json']);
    const found = all.out
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line));
    expect(found).toMatchObject([
      { key: 'users/1', value: 'Ada' },
      { key: 'users/2', value: 'Grace\n' },
    ]);
    expect((await quorate(['delete', 'users/1'])).code).toBe(0);
    expect((await quorate(['get', 'users/1'])).code).toBe(1);
    await until('all changes', () => watching.out.split('\n').length > 3);
    watching.stop();
    expect(await watching.ended).toBe(0);
    const told = watching.out
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line));
    expect(told.map(({ type, key }) => `${type} ${key}`)).toEqual([
      'put users/1',
      'put users/2',
      'delete users/1',
    ]);
  });

  test('fails a second `lock` with lock-taken while the first holds it, and passes a fencing token to the command that `elect` runs', async () => {
    const holding = command(['lock', 'backup']);
    await until('it is held', () => holding.out.includes('backup is held'));
    const other = await quorate(['lock', 'backup', '--wait', '0', '--', 'true']);
    expect([other.code, other.out]).toEqual([1, expect.stringContaining('lock-taken')]);
    holding.stop();
    expect(await holding.ended).toBe(0);
    const script = 'echo "token $QUORATE_FENCING_TOKEN"; exit 7';
    const ran = await quorate(['elect', 'mailbox', '--', 'sh', '-c', script]);
    expect([ran.code, ran.out]).toEqual([7, expect.stringMatching(/^token \d+\n$/)]);
  });

  test('lists members, adds a learner, and fails with member-not-found when asked to remove an unknown member', async () => {
    const { out } = await quorate(['members', '--json']);
    expect(JSON.parse(out)).toMatchObject([{ name: 'own', leader: true }]);
    const gone = await quorate(['members', 'remove', 'nobody']);
    expect([gone.code, gone.out]).toEqual([1, expect.stringContaining('member-not-found')]);
    const [port] = await freePorts(1);
    const address = `${home.access[0] === '--member' ? '' : 'http://'}127.0.0.1:${port}`;
    const added = await quorate(['members', 'add', address, '--learner', '--json']);
    expect([added.code, added.out]).toEqual([0, expect.stringContaining('own')]);
  });
});

test('`quorate members` promotes a learner, then removes the leader and a follower, in a cluster of five embedded members', async () => {
  const directory = await temporaryDirectory();
  const secretFile = join(directory.path, 'secret');
  writeFileSync(secretFile, 'a secret of the members\n');
  const names = ['a', 'b', 'c', 'd', 'e'];
  const ports = await freePorts(names.length);
  const peers = names.map((name, at) => ({ name, address: `127.0.0.1:${ports[at]}` }));
  const open = (name: string, count: number): Promise<Store> =>
    openStore({
      name,
      dataDir: join(directory.path, name),
      peers: peers.slice(0, count),
      secret: 'a secret of the members',
      tickMs: 30,
      timeoutMs: patienceMs,
      logger: silentLogger,
    });
  const access = ['--member', peers.map(({ address }) => address).join(), '--secret-file'];
  const members = async (...args: string[]): Promise<OperatedMember[]> => {
    const { code, out } = await new Run([
      'members',
      ...args,
      ...access,
      secretFile,
      '--timeout',
      '60s',
      '--json',
    ]).result();
    expect([code, out]).toEqual([0, expect.any(String)]);
    return JSON.parse(out) as OperatedMember[];
  };
  const roles = async (): Promise<string[]> =>
    (await members()).map(({ name, role }) => `${name} ${role}`).toSorted();

  const stores = new Map<string, Store>();
  try {
    const founders = ['a', 'b', 'c'];
    const founded = await Promise.all(founders.map((name) => open(name, 3)));
    for (const [at, name] of founders.entries()) stores.set(name, founded[at]!);
    await members('add', peers[3]!.address, '--learner');
    stores.set('d', await open('d', 4));
    stores.set('e', await open('e', 5));
    const voters = (...of: string[]): string[] => of.map((name) => `${name} voter`);
    await until('e to vote', async () => (await roles()).includes('e voter'));
    expect(await roles()).toEqual([...voters('a', 'b', 'c'), 'd learner', 'e voter']);
    await members('promote', 'd');
    await until('d to vote', async () => (await roles()).includes('d voter'));

    let leader = '';
    await until('a leader', async () => {
      leader = (await members()).find((each) => each.leader)?.name ?? '';
      return leader !== '';
    });
    const other = names.find((name) => name !== leader)!;
    const left = names.filter((name) => name !== leader && name !== other);
    for (const name of [leader, other]) {
      await members('remove', name);
      const removed = stores.get(name)!;
      await until(`${name} to end`, () =>
        removed.get('key').then(
          () => false,
          (error) => error.code === 'closing',
        ),
      );
    }
    expect(await roles()).toEqual(voters(...left));
    await stores.get(left[0]!)!.put('key', 'kept');
    expect(await stores.get(left[1]!)!.get('key')).toBe('kept');
  } finally {
    await Promise.all([...stores.values()].map((store) => store.close()));
    await directory.remove();
  }
});
