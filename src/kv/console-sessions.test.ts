import { expect, it } from 'vitest';
import { nodePorts } from '../platform/node-ports.ts';
import { silentLogger } from '../ports/logger.ts';
import type { Command } from './command.ts';
import { ConsoleSessions } from './console-sessions.ts';

const passwordHash = Uint8Array.of(1);
const { crypto } = nodePorts({ dataDir: '', logger: silentLogger });

/** Members that share a log. Each replays it at its start, and skips it while it is behind. */
function cluster() {
  const log: Command[] = [];
  const members: { apply(applied: { command: Command }): void; isBehind: boolean }[] = [];
  let nowMs = 0;
  const proposer = {
    leadership: { leader: 1 },
    readIndex: async () => {},
    async propose(command: Command) {
      log.push(command);
      for (const { apply, isBehind } of members) if (!isBehind) apply({ command });
    },
  };
  function start({ revision = 1, behindMs = 0 } = {}) {
    const member = { apply(_: { command: Command }) {}, installSnapshot() {}, isBehind: false };
    const machine = {
      model: { revision },
      rules: { enabled: true, revision: 1, user: () => ({ passwordHash }) },
      onApplied: (apply: typeof member.apply) => Object.assign(member, { apply }),
      onReplaced: (installSnapshot: () => void) => Object.assign(member, { installSnapshot }),
    };
    const clock = { wallMs: () => ++nowMs - behindMs };
    const sessions = new ConsoleSessions({ proposer, machine, clock, crypto } as never);
    for (const command of log) member.apply({ command });
    members.push(member);
    const accepts = (token: string) =>
      sessions.callerOf(token, { isLocal: false }).then(Boolean, ({ code }) => code);
    const logIn = () => sessions.begin('ada', passwordHash, {});
    return Object.assign(member, { sessions, accepts, logIn });
  }
  return { log, start };
}

it('a snapshot that skips a logout does not keep the session, and ends none on other members', async () => {
  const { start } = cluster();
  const [leader, follower] = [start(), start()];
  const [ended, kept] = [await leader.logIn(), await leader.logIn()];
  follower.isBehind = true;
  await leader.sessions.end(ended, {});
  follower.installSnapshot();
  follower.isBehind = false;
  expect(await follower.accepts(ended)).toBe('invalid-auth-token');
  expect(await leader.accepts(kept)).toBe(true);
  expect(await follower.accepts(await leader.logIn())).toBe(true);
});

it('a recovery that replays a login and has lost its logout does not revive the session', async () => {
  const { log, start } = cluster();
  const lost = start();
  const token = await lost.logIn();
  await lost.sessions.end(token, {});
  log.pop();
  const recovered = start();
  expect(await recovered.accepts(token)).toBe('invalid-auth-token');
  expect(await recovered.accepts(await recovered.logIn())).toBe(true);
});

it('a restore ends every session, whatever the clocks say', async () => {
  const { start } = cluster();
  const token = await start().logIn();
  expect(await start({ behindMs: 1_000 }).accepts(token)).toBe(true);
  expect(await start({ behindMs: 1_000, revision: 1e11 }).accepts(token)).toBe(
    'invalid-auth-token',
  );
});
