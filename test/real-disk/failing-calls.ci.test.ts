/**
 * Uses strace to fail the system calls of a real member's log. The member stops with an error code,
 * the others continue, and it rejoins after a restart.
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { freePorts } from '../processes/ports.ts';
import { until } from '../processes/waiting.ts';
import { sized } from '../soak/sized.ts';
import { JournalProcess, JournalProgram } from './journal-process.ts';

/** The write and sync calls of a member. Batches and votes are written durably in one call. */
const writes = 'pwrite64,pwritev';
const syncs = 'fdatasync,fsync';

/**
 * Each failure: its name, the affected calls, the injected fault and the acceptable error codes.
 */
const failures: readonly (readonly [string, string, string, readonly string[]])[] = [
  ['writes', writes, 'error=EIO', ['disk-sync-failed', 'disk-failed']],
  ['writes', writes, 'error=ENOSPC', ['disk-full']],
  ['syncs', syncs, 'error=EIO', ['disk-sync-failed', 'disk-failed']],
  ['writes', writes, 'signal=SIGKILL', []],
  ['syncs', syncs, 'signal=SIGKILL', []],
];

/** Which call fails: the first few happen at startup, and later ones during normal operation. */
const writeCounts = sized({ short: [2, 20], full: [1, 2, 3, 6, 20, 60] });
const syncCounts = sized({ short: [2], full: [1, 2, 3] });

const limitMs = 60_000;
const names = ['a', 'b', 'c'];
const victim = 'c';

function noStrace(): string | undefined {
  if (process.platform !== 'linux') return 'needs the strace of Linux';
  try {
    execFileSync('strace', ['-f', '-qq', '-o', '/dev/null', 'true'], { stdio: 'ignore' });
  } catch {
    return 'needs strace, and leave to trace a process';
  }
  return undefined;
}

describe('a member whose system calls fail', () => {
  const reason = noStrace();
  let root: string;
  let program: JournalProgram;
  let peers: string;
  const members = new Map<string, JournalProcess>();

  function start(name: string, under: readonly string[] = [], repair = false): JournalProcess {
    const member = new JournalProcess({
      program,
      name,
      directory: path.join(root, name),
      peers,
      under,
      repair,
    });
    members.set(name, member);
    return member;
  }

  /** The words that the healthy members have acknowledged. */
  function acknowledged(): string[] {
    return ['a', 'b'].flatMap((name) => members.get(name)!.acknowledged);
  }

  beforeAll(async () => {
    if (reason !== undefined) return;
    root = mkdtempSync(path.join(tmpdir(), 'quorate-calls-'));
    program = await JournalProgram.make();
    const ports = await freePorts(names.length);
    peers = names.map((name, i) => `${name}=127.0.0.1:${ports[i]}`).join(',');
    for (const name of names) start(name);
    await until(
      'all to be ready',
      () => [...members.values()].every(({ ready }) => ready),
      limitMs,
    );
  });

  afterAll(async () => {
    for (const member of members.values()) await member.kill();
    program?.remove();
    if (root !== undefined) rmSync(root, { recursive: true, force: true });
  });

  it.for(failures)(
    'stops with an error code when %s (%s) get the fault %s, and rejoins after the others have continued',
    { timeout: 8 * limitMs },
    async ([what, calls, how, codes], context) => {
      context.skip(reason !== undefined, reason);
      const counts = [...(what === 'writes' ? writeCounts : syncCounts)];
      for (const count of counts) {
        await members.get(victim)!.kill();
        // A full disk stays full; anything else happens once.
        const when = how.endsWith('ENOSPC') ? `${count}+` : `${count}`;
        const under = ['strace', '-f', '-qq', '-o', '/dev/null'];
        under.push('-e', `trace=${calls}`, '-e', `inject=${calls}:${how}:when=${when}`);
        const failing = start(victim, under);
        // A member survives a single failed write to a snapshot, so aim at the next call instead.
        const hitSnapshot = (): boolean =>
          what === 'writes' &&
          how === 'error=EIO' &&
          failing.log.includes('creating a snapshot failed');
        await until(
          `${victim} to end, ${how} at ${when}`,
          () => !failing.running || hitSnapshot(),
          limitMs,
        );
        if (failing.running) {
          const retries = counts.push(count + 1) - writeCounts.length;
          expect(retries, 'the faults keep hitting snapshots').toBeLessThanOrEqual(10);
          continue;
        }
        if (codes.length > 0) expect(codes, failing.log).toContain(failing.endedWith);
        else expect(failing.endedWith).toBeUndefined();
        const before = acknowledged().length;
        await until('the others to go on', () => acknowledged().length > before + 20, limitMs);
        const again = start(victim);
        await until(
          `${victim} to be back`,
          () => {
            if (!again.running) throw new Error(again.log);
            return again.ready;
          },
          limitMs,
        );
        const words = [...failing.acknowledged, ...acknowledged().slice(before)];
        expect(await again.lacking(words, limitMs)).toBe('');
      }
    },
  );

  it('rejects a corrupt log with an error code, and repairs it on request', async (context) => {
    context.skip(reason !== undefined, reason);
    await members.get(victim)!.kill();
    const directory = path.join(root, victim, 'log');
    // Corrupt every segment: the oldest may be obsolete, and recovery then rightly ignores it.
    for (const segment of readdirSync(directory).filter((name) => name.endsWith('.log'))) {
      const file = path.join(directory, segment);
      const content = readFileSync(file);
      // Flip a bit in the first batch's entry table. A later offset could be unchecksummed padding.
      content[4096 + 65]! ^= 4;
      writeFileSync(file, content);
    }
    const refused = start(victim);
    await until('it to exit or start', () => !refused.running || refused.ready, limitMs);
    expect(refused.endedWith, refused.log).toBe('log-damaged');
    const before = acknowledged().length;
    const repaired = start(victim, [], true);
    await until('it to be back', () => repaired.ready, limitMs);
    await until('it to take part', () => repaired.acknowledged.length > 20, limitMs);
    expect(await repaired.lacking(acknowledged().slice(before), limitMs)).toBe('');
  });
});
