/** Rows of the table for stopping, on three real members. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { silentLogger as logger } from '../../../src/ports/logger.ts';
import { openStore } from '../../../src/store.ts';
import { freePorts } from '../../processes/ports.ts';
import { patienceMs, until } from '../../processes/waiting.ts';
import { forever } from '../support/rig.ts';
import { cells, handlerOf, kinds } from '../support/stopping-table.ts';

const rows = new Set([
  'job, shutdown, wraps the error',
  "a workflow's step, shutdown, hands over",
  "job, worker's stop, pushes a report",
  'job, lost session, loops',
]);
const chosen = cells.filter(({ kind, cause, reaction }) =>
  rows.has(`${kind}, ${cause}, ${reaction}`),
);

it('has a row for each cause', () => {
  expect([chosen.length, new Set(chosen.map(({ cause }) => cause)).size]).toEqual([rows.size, 3]);
});

it.each(chosen)('$kind, $cause: one that $reaction', async (cell) => {
  const folder = mkdtempSync(path.join(tmpdir(), 'quorate-stopping-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));
  const ports = await freePorts(3);
  const peers = ports.map((port, at) => ({ name: `m${at}`, address: `127.0.0.1:${port}` }));
  const sessionTtlMs = cell.cause === 'lost session' ? 5_000 : 60_000;
  const open = async ({ name }: { name: string }) => {
    const dataDir = path.join(folder, name);
    const options = { peers, logger, sessionTtlMs, thread: false, timeoutMs: patienceMs };
    const store = await openStore({ ...options, name, dataDir });
    onTestFinished(() => store.close({ graceMs: 0 }));
    return store;
  };
  let [store, ...others] = await Promise.all(peers.map(open));
  const { state, handler } = handlerOf(cell, { store: store!, sleep, interrupted: forever() });
  const [start, trigger] = kinds[cell.kind];
  const stop = new AbortController();
  const working = start(store!, handler, stop.signal);
  await trigger(store!);
  await until('the first call', () => state.calls === 1);

  if (cell.cause === 'lost session') {
    const { lost } = store!.core.sessions.live!;
    await Promise.all(others.map((other) => other.close()));
    await until('the signal', () => lost.aborted);
    others = await Promise.all(peers.slice(1).map(open));
  } else {
    if (cell.cause === 'shutdown') await store!.close({ graceMs: patienceMs });
    else stop.abort();
    await working;
  }
  const other = others[0]!;
  void start(other, handler, new AbortController().signal);
  await other.queue('jobs').result('item', { timeoutMs: patienceMs });

  const calls = cell.runsAgain ? 2 : 1;
  expect([state.calls, await other.get('call')]).toEqual([calls, `${calls}`]);
  expect(await other.queue('reports').size()).toBe(0);
  expect(await other.queue('rest').size()).toBe(cell.runsAgain ? 0 : 1);
  const { attempts } = (await other.queue('jobs').get('item'))!;
  expect(attempts).toBe(cell.cause === 'lost session' ? 2 : 1);
});
