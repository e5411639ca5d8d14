/**
 * Cuts the power on a real ext4 while a server deletes many keys. Afterwards either all keys exist
 * or none do, and none if the deletion was acknowledged.
 */
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { freePorts } from '../processes/ports.ts';
import { Program } from '../processes/program.ts';
import { sized } from '../soak/sized.ts';
import { LoopDisk, noLoopDisk } from './loop-disk.ts';

const tries = sized({ short: 2, full: 8 });
const keys = 20_000;
/** Roughly how long a deletion takes to reach storage. */
const lossMsMax = 1_500;

const base64 = (text: string): string => Buffer.from(text).toString('base64');
const all = { key: base64('k/'), range_end: base64('k0') };

it(
  'a large deletion is atomic across a power loss',
  async (context) => {
    const reason = noLoopDisk();
    context.skip(reason !== undefined, reason);
    const disk = new LoopDisk();
    const [client, peer] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
    const ask = async (path: string, body: object): Promise<{ count?: string }> => {
      const answer = await fetch(`${client}/v3/kv/${path}`, {
        method: 'POST',
        body: JSON.stringify(body),
      });
      if (!answer.ok) throw new Error(await answer.text());
      return (await answer.json()) as { count?: string };
    };
    const count = async (): Promise<number> =>
      Number((await ask('range', { ...all, count_only: true })).count ?? 0);
    const fill = async (round: number): Promise<void> => {
      const success = Array.from({ length: keys }, (_, at) => {
        return { request_put: { key: base64(`k/${at}`), value: base64(`${round} ${at}`) } };
      });
      await ask('txn', { success });
    };
    const server = new Program(
      'own',
      'dist/cli/main.js',
      [
        ...['serve', '--name', 'own', '--data-dir', join(disk.directory, 'own')],
        ...['--listen-client-urls', client!, '--advertise-client-urls', client!],
        ...['--listen-peer-urls', peer!, '--initial-advertise-peer-urls', peer!],
        ...['--initial-cluster', `own=${peer}`, '--max-txn-ops', `${keys}`],
        // The request timeout derives from the election timeout, and must cover a large
        // transaction.
        ...['--max-request-bytes', '100000000', '--election-timeout', '5000'],
      ],
      'ready to serve',
    );
    try {
      await server.ready();
      for (let round = 1; round <= tries; round++) {
        if ((await count()) === 0) await fill(round);
        let isAnswered = false;
        const deleting = ask('deleterange', all).then(
          () => {
            isAnswered = true;
          },
          () => {},
        );
        await pause((lossMsMax * round) / tries);
        const mustBeGone = isAnswered;
        disk.losePower();
        await server.end('SIGKILL');
        await deleting;
        await disk.remount();
        await server.restart();
        const left = await count();
        expect([0, keys], `round ${round}`).toContain(left);
        if (mustBeGone) expect(left, `round ${round}`).toBe(0);
      }
    } finally {
      await server.end('SIGKILL');
      disk.remove();
    }
  },
  tries * 60_000,
);
