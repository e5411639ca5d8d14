/** Simulated members with an archive, in a bucket that has latency and fails on demand. */
import { it } from 'vitest';
import { CancelController } from '../../../src/base/cancel-signal.ts';
import { bumpRevision } from '../../../src/kv/revision-bump.ts';
import type { Archive } from '../../../src/member/archive/archive.ts';
import { Archiver } from '../../../src/member/archive/archiver.ts';
import { readArchive } from '../../../src/member/archive/read-archive.ts';
import { raisesByCount } from '../../../src/member/backup/restore-bumps.ts';
import { restoreMemberOn } from '../../../src/member/backup/restored-directory.ts';
import type { Group } from '../../../src/member/groups/group.ts';
import type { Member } from '../../../src/member/member.ts';
import { openMemberOn } from '../../../src/member/open-member.ts';
import type { Tuning } from '../../../src/member/startup-options.ts';
import type { Bucket } from '../../../src/ports/bucket.ts';
import { type LogFacts, type Logger, silentLogger } from '../../../src/ports/logger.ts';
import type { Ports } from '../../../src/ports/ports.ts';
import { World } from '../../../src/sim/world.ts';
import { Ledger } from '../../member/world/ledger.ts';
import { MemoryBucket } from './memory-bucket.ts';

/** `late` fails now and takes effect later. `hang` never responds, and ignores the signal. */
export type Fault = 'refuse' | 'lose-reply' | 'late' | 'hang' | undefined;

export interface BucketCall {
  readonly method: keyof Bucket;
  readonly key: string;
  readonly node: string;
}

export const never = new CancelController();
export const utf8 = (text: string): Uint8Array => new TextEncoder().encode(text);

const tuning: Tuning = { log: { segmentBytes: 262_144, reserveBytes: 65_536 } };

/** A process, with its view of the bucket. */
export interface Host {
  readonly name: string;
  readonly ports: Ports;
  readonly archive: Archive;
}

export interface LedgerHost extends Host {
  readonly member: Member;
  readonly ledger: Group<Ledger>;
}

export class ArchiveWorld {
  readonly world: World;
  readonly bucket = new MemoryBucket();
  readonly calls: BucketCall[] = [];
  readonly lines: { level: string; text: string; facts: LogFacts }[] = [];
  fault: (call: BucketCall) => Fault = () => undefined;
  latencyMs: (call: BucketCall) => number = () => 20;
  lateMs = 3000;
  engine: Tuning['engine'] = {};
  #hosts = 0;
  #writes = 0;

  constructor(seed = 1) {
    this.world = new World({ seed, trap: true });
  }

  /** Runs a test's body in virtual time. */
  static async run(body: (world: ArchiveWorld) => Promise<void>, seed = 1): Promise<void> {
    const world = new ArchiveWorld(seed);
    let isDone = false;
    const running = body(world).finally(() => {
      isDone = true;
    });
    running.catch(() => {});
    await world.world.settleUntil(() => isDone, { limitMs: 3_600_000, eventsPerSettling: 50 });
    await running;
  }

  get tuning(): Tuning {
    return { ...tuning, engine: { ...this.engine } };
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.world.after(delayMs, 'test', resolve));
  }

  async until(condition: () => boolean, limitMs = 60_000): Promise<void> {
    for (const endMs = this.world.nowMs + limitMs; !condition(); await this.sleep(50)) {
      if (this.world.nowMs > endMs) throw new Error(`not within ${limitMs} ms: ${condition}`);
    }
  }

  /** The archive's keys that start with `prefix`. */
  keys(prefix: string): string[] {
    return [...this.bucket.objects.keys()]
      .filter((key) => key.startsWith(`archive/x/${prefix}`))
      .sort();
  }

  async host(keys: readonly string[] = []): Promise<Host> {
    const name = `n${++this.#hosts}`;
    const ports = await new Promise<Ports>((resolve) => this.world.node(name).run(resolve));
    return { name, ports, archive: { bucket: this.#bucketOf(name, ports), id: 'x', keys, ports } };
  }

  open({ name, ports }: Host, all: readonly Host[] = []): Promise<Member> {
    return openMemberOn(ports, { name, dataDir: '', ...peersOf(all) }, this.tuning);
  }

  async withLedger(host: Host, all: readonly Host[] = []): Promise<LedgerHost> {
    const member = await this.open(host, all);
    await member.joined;
    const ledger = await member.group('ledger', new Ledger());
    await ledger.readIndex({ timeoutMs: 30_000 });
    return { ...host, member, ledger };
  }

  async single(keys: readonly string[] = []): Promise<LedgerHost> {
    return this.withLedger(await this.host(keys));
  }

  async trio(isRestored = false): Promise<LedgerHost[]> {
    const all = [await this.host(), await this.host(), await this.host()];
    if (isRestored) for (const host of all) await this.restore(host, { all });
    return Promise.all(all.map((host) => this.withLedger(host, all)));
  }

  /** Fills a host's directory from the archive. */
  async restore(
    { name, ports, archive }: Host,
    {
      atMs,
      all = [],
      restores = 0,
    }: { restores?: number; atMs?: number; all?: readonly Host[] } = {},
  ) {
    const found = await readArchive(archive, atMs === undefined ? {} : { atMs });
    if (found === undefined) throw new Error('the archive has no snapshot');
    const options = { from: found.source, name, ...peersOf(all) };
    await restoreMemberOn(
      ports,
      options,
      restores > 0 ? { bumper: bumpRevision, raises: raisesByCount(restores) } : undefined,
    );
    return found;
  }

  async restored(options: { restores?: number; atMs?: number; keys?: readonly string[] } = {}) {
    const { keys, ...rest } = options;
    const host = await this.host(keys);
    const found = await this.restore(host, rest);
    return { ...(await this.withLedger(host)), found };
  }

  /** The ledger that the archive restores now. */
  async restoredEffects(options: { atMs?: number; keys?: readonly string[] } = {}) {
    const { ledger, member } = await this.restored(options);
    await member.close();
    return ledger.machine.effects;
  }

  archiver({ member, archive }: { member: Member; archive: Archive }, retentionMs = 86_400_000) {
    const log = (level: string) => (facts: LogFacts, text: string) =>
      void this.lines.push({ level, text, facts });
    const logger: Logger = {
      ...silentLogger,
      info: log('info'),
      warn: log('warn'),
      error: log('error'),
    };
    const archiver = new Archiver({ member, archive, logger, retentionMs });
    archiver.start();
    return archiver;
  }

  async write({ ledger }: LedgerHost, count = 1, padding = ''): Promise<void> {
    const one = () => ledger.propose(utf8(`w${++this.#writes} 0 ${padding}`));
    await Promise.all(Array.from({ length: count }, one));
  }

  #bucketOf(node: string, { clock }: Ports): Bucket {
    const call = <Value>(method: keyof Bucket, key: string, act: () => Promise<Value>) =>
      new Promise<Value>((resolve, reject) => {
        const made = { method, key, node };
        this.calls.push(made);
        const fault = this.fault(made);
        const halfMs = this.latencyMs(made) / 2;
        if (fault === 'hang') return;
        if (fault !== undefined) clock.after(2 * halfMs, () => reject(new Error('bucket is down')));
        if (fault === 'refuse') return;
        this.world.after(fault === 'late' ? this.lateMs : halfMs, 'bucket', () => {
          const result = act();
          if (fault === undefined && this.world.node(node).running)
            clock.after(halfMs, () => resolve(result));
        });
      });
    const { bucket } = this;
    return {
      get: (key) => call('get', key, () => bucket.get(key)),
      put: (key, bytes) => call('put', key, () => bucket.put(key, bytes)),
      swap: (key, bytes, expected) => call('swap', key, () => bucket.swap(key, bytes, expected)),
      list: (prefix) => call('list', prefix, () => bucket.list(prefix)),
      delete: (key) => call('delete', key, () => bucket.delete(key)),
    };
  }
}

function peersOf(all: readonly Host[]) {
  return all.length === 0
    ? {}
    : { peers: all.map(({ name }) => ({ name, address: `${name}:7000` })) };
}

/** Declares a test that runs in a new world. */
export function test(name: string, body: (world: ArchiveWorld) => Promise<void>): void {
  it(name, () => ArchiveWorld.run(body));
}
