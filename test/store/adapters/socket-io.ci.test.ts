/** Socket.IO clients on three instance processes, while the leader is killed. */
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { io as connect } from 'socket.io-client';
import { expect, it, onTestFinished } from 'vitest';
import { temporaryDirectory } from '../../../src/platform/files/temporary-directory.ts';
import type { StoreMember } from '../../../src/store.ts';
import { freePorts } from '../../processes/ports.ts';
import { Program } from '../../processes/program.ts';
import { patienceMs, until } from '../../processes/waiting.ts';

const script = fileURLToPath(
  new URL('../support/programs/socket-io-instance.mjs', import.meta.url),
);

async function startInstances() {
  const directory = await temporaryDirectory();
  onTestFinished(directory.remove);
  const ports = await freePorts(3);
  const peers = (await freePorts(3)).map((port, at) => ({
    name: `m${at}`,
    address: `127.0.0.1:${port}`,
  }));
  return Promise.all(
    peers.map(async ({ name }, at) => {
      const options = {
        name,
        peers,
        port: ports[at],
        dataDir: join(directory.path, name),
        timeoutMs: patienceMs,
      };
      const program = new Program(name, script, [JSON.stringify(options)]);
      onTestFinished(async () => void (await program.end('SIGKILL')));
      await program.ready();
      const socket = connect(`http://127.0.0.1:${ports[at]}`, {
        transports: ['websocket'],
        reconnection: false,
      });
      onTestFinished(() => void socket.close());
      const seen: string[] = [];
      socket.on('event', (event, acknowledge) => {
        seen.push(event);
        acknowledge?.(name);
      });
      await until('all servers', async () => (await socket.emitWithAck('servers')) === 3);
      return { name, program, socket, seen, sent: [] as string[] };
    }),
  );
}

it('delivers every broadcast once and in one order through a leader kill', async () => {
  const all = await startInstances();
  let running = all;
  const next = ({ name, sent }: (typeof all)[number]) =>
    sent[sent.push(`${name} ${sent.length}`) - 1];
  const load = setInterval(() => {
    for (const each of running) each.socket.emit('send', next(each));
  }, 5);
  onTestFinished(() => clearInterval(load));
  await until('broadcasts', () => all.every(({ seen }) => seen.length > 100));
  let members: StoreMember[] = [];
  await until('a leader', async () => {
    members = await all[0]!.socket.emitWithAck('members');
    return members.some((each) => each.leader);
  });
  const leader = all.find(({ name }) => members.some((each) => each.leader && each.name === name))!;
  const confirmed = next(leader);
  expect(await leader.socket.emitWithAck('confirm', confirmed)).toBeNull();
  running = all.filter((each) => each !== leader);
  await leader.program.end('SIGKILL');
  const [a, b] = [running[0]!, running[1]!];
  const later = `${a.name} ${a.sent.length + 50}`;
  await until('a new leader', () => b.seen.includes(later));
  clearInterval(load);
  await until('the last broadcasts', () =>
    running.every(({ seen }) => running.every(({ sent }) => seen.includes(sent.at(-1)!))),
  );

  expect(a.seen).toEqual(b.seen);
  expect(a.seen).toContain(confirmed);
  expect(a.seen.slice(0, leader.seen.length)).toEqual(leader.seen);
  for (const { name, sent } of all) {
    const received = a.seen.filter((event) => event.startsWith(name));
    expect(received).toEqual(sent.slice(0, received.length));
  }
  await b.program.end('SIGKILL');
  expect(await a.socket.emitWithAck('health')).toMatchObject({ ok: false, status: 'no-quorum' });
});
