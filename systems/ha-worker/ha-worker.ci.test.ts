/** End-to-end test of ha-worker, with real processes. Each test builds on the previous one. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { Etcd3 } from 'etcd3';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { freePorts } from '../../test/processes/ports.ts';
import { patienceMs, until } from '../../test/processes/waiting.ts';
import { skipOnWindows } from '../../test/processes/windows.ts';

const program = path.resolve(import.meta.dirname, '../../dist/systems/ha-worker/main.js');

interface Status {
  readonly name: string;
  readonly works: boolean;
  readonly step: number;
}

describe('an ha-worker cluster', () => {
  const copies = new Map<string, ChildProcess>();
  const names = ['a', 'b', 'c', 'd'];
  let folder = '';
  let ports: number[] = [];

  beforeAll(async () => {
    folder = mkdtempSync(path.join(tmpdir(), 'quorate-ha-worker-'));
    ports = await freePorts(12);
  });
  afterAll(async () => {
    const killed = [...copies.values()].filter((copy) => copy.kill('SIGKILL'));
    await Promise.all(killed.map((copy) => once(copy, 'exit')));
    rmSync(folder, { recursive: true, force: true });
  });

  const portsOf = (name: string) =>
    ports.slice(3 * names.indexOf(name), 3 * names.indexOf(name) + 3);
  const clientUrl = (name: string) => `http://127.0.0.1:${portsOf(name)[0]}`;
  const peerUrl = (name: string) => `http://127.0.0.1:${portsOf(name)[1]}`;
  const httpUrl = (name: string) => `http://127.0.0.1:${portsOf(name)[2]}`;

  function start(name: string, state: 'new' | 'existing', cluster: readonly string[]): void {
    const flags = {
      '--name': name,
      '--data-dir': path.join(folder, name),
      '--listen-client-urls': clientUrl(name),
      '--advertise-client-urls': clientUrl(name),
      '--listen-peer-urls': peerUrl(name),
      '--initial-advertise-peer-urls': peerUrl(name),
      '--initial-cluster': cluster.map((each) => `${each}=${peerUrl(each)}`).join(),
      '--initial-cluster-state': state,
      '--http': `127.0.0.1:${portsOf(name)[2]}`,
      '--every': '100',
    };
    const args = Object.entries(flags).flat();
    copies.set(name, spawn(process.execPath, [program, ...args], { stdio: 'ignore' }));
  }

  async function status(name: string): Promise<Status | undefined> {
    try {
      const response = await fetch(`${httpUrl(name)}/status`, {
        signal: AbortSignal.timeout(patienceMs),
      });
      return (await response.json()) as Status;
    } catch {
      return undefined;
    }
  }

  function serving(name: string): Promise<void> {
    return until(`${name} to serve`, async () => (await status(name)) !== undefined);
  }

  async function workers(of: readonly string[] = [...copies.keys()]): Promise<string[]> {
    const all = await Promise.all(of.map(status));
    return all.flatMap((each) => (each?.works === true ? [each.name] : []));
  }

  async function worker(): Promise<string> {
    let [found]: string[] = [];
    await until('one worker', async () => {
      const working = await workers();
      [found] = working;
      return working.length === 1;
    });
    return found!;
  }

  async function steps(more: number): Promise<void> {
    const [name] = copies.keys();
    const from = (await status(name!))?.step ?? 0;
    await until(
      `${more} more steps`,
      async () => ((await status(name!))?.step ?? 0) >= from + more,
    );
  }

  async function ask(name: string, what: string, body: unknown): Promise<Record<string, unknown>> {
    const response = await fetch(`${clientUrl(name)}/v3/${what}`, {
      method: 'POST',
      body: JSON.stringify(body),
    });
    const answer = (await response.json()) as Record<string, unknown>;
    if (!response.ok) throw new Error(JSON.stringify(answer));
    return answer;
  }

  /** Retries while the error matches `notYet`. A timeout reports the last error. */
  async function untilDone(
    what: string,
    request: () => Promise<unknown>,
    notYet: RegExp,
  ): Promise<void> {
    let refusal = '';
    const isDone = async (): Promise<boolean> => {
      try {
        await request();
        return true;
      } catch (error) {
        refusal = (error as Error).message;
        if (notYet.test(refusal)) return false;
        throw error;
      }
    };
    await until(what, isDone).catch((error: Error) => {
      throw new Error(`${error.message}: ${refusal}`);
    });
  }

  /** Waits until the first running copy lists the member, and returns its id. */
  async function memberId(name: string): Promise<string> {
    let id: string | undefined;
    await until(`${name} to be a member`, async () => {
      const { members } = await ask([...copies.keys()][0]!, 'cluster/member/list', {});
      id = (members as { name: string; ID: string }[]).find((member) => member.name === name)?.ID;
      return id !== undefined;
    });
    return id!;
  }

  test('exactly one of three processes runs the job, and the others serve requests', async () => {
    for (const name of ['a', 'b', 'c']) start(name, 'new', ['a', 'b', 'c']);
    // Two copies elect a worker while the third is still starting.
    for (const name of copies.keys()) await serving(name);
    // A leader that stalls is replaced, so look for a period without an election.
    let leader = '';
    await until('one copy to work alone for three steps', async () => {
      leader = await worker();
      await steps(3);
      return (await workers()).join() === leader;
    });
    const [first, second] = ['a', 'b', 'c'].filter((name) => name !== leader);
    const noted = await fetch(`${httpUrl(first!)}/notes/x`, { method: 'PUT', body: 'hello' });
    expect(noted.status).toBe(200);
    expect(await (await fetch(`${httpUrl(second!)}/notes/x`)).text()).toBe('hello\n');
  });

  test('a standard etcd client can put and get keys', async () => {
    const client = new Etcd3({ hosts: clientUrl('b'), dialTimeout: patienceMs });
    try {
      await client.put('ordinary').value('client');
      expect(await client.get('ordinary').string()).toBe('client');
      expect(await client.get('yandaojiumozhi').string()).toMatch(/^mibao-\d+$/);
    } finally {
      client.close();
    }
  });

  test('another process continues the job when the one that runs it is killed', async () => {
    const old = await worker();
    copies.get(old)!.kill('SIGKILL');
    copies.delete(old);
    expect(await worker()).not.toBe(old);
    await steps(3);
    start(old, 'new', ['a', 'b', 'c']);
    await serving(old);
  });

  test('a worker that was paused and replaced makes no stale writes after it resumes', async (context) => {
    skipOnWindows(context, 'signals');
    const old = await worker();
    const sleeper = copies.get(old)!;
    sleeper.kill('SIGSTOP');
    copies.delete(old);
    expect(await worker()).not.toBe(old);
    await steps(3);
    sleeper.kill('SIGCONT');
    copies.set(old, sleeper);
    await worker();
    await steps(3);
  });

  test('a fourth process can join and become leader, and the first can be removed', async () => {
    // Adding a member is rejected until enough voters have been connected for five seconds.
    const announced = { peerURLs: [peerUrl('d')] };
    await untilDone(
      'd to be announced',
      () => ask('b', 'cluster/member/add', announced),
      /unhealthy cluster/,
    );
    start('d', 'existing', names);
    const target = { targetID: await memberId('d') };
    // Retry: d may still be a learner, lag too far behind, or lose leadership again.
    await untilDone(
      'd to lead and work',
      async () => {
        const working = await workers();
        if (working.join() === 'd') return;
        const [leader] = working;
        if (leader !== undefined) await ask(leader, 'maintenance/transfer-leadership', target);
        throw new Error('not yet');
      },
      /not yet|bad leader transferee|timed out|not leader|no leader/,
    );
    // As in etcd, the remaining voters must have been connected for five seconds.
    const leaving = { ID: await memberId('a') };
    await untilDone(
      'a to be removed',
      () => ask('d', 'cluster/member/remove', leaving),
      /unhealthy cluster/,
    );
    const first = copies.get('a')!;
    if (first.exitCode === null) await once(first, 'exit');
    expect(first.exitCode).toBe(0);
    copies.delete('a');
    await worker();
    await steps(3);
  });

  test('no job step was skipped or run twice', async () => {
    const client = new Etcd3({ hosts: clientUrl('d'), dialTimeout: patienceMs });
    try {
      // Read the position first, because the job keeps running.
      const last = Number((await client.get('yandaojiumozhi').string())!.slice('mibao-'.length));
      const done = await client.getAll().prefix('done/').exec();
      const found = done.kvs
        .map(({ key }) => Number(key.toString().slice('done/'.length)))
        .sort((x, y) => x - y);
      expect(found.slice(0, last)).toEqual(Array.from({ length: last }, (_, i) => i + 1));
      expect(done.kvs.map(({ version }) => version)).toEqual(done.kvs.map(() => '1'));
    } finally {
      client.close();
    }
  });
});
