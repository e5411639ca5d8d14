import { expect, test } from 'vitest';
import { memberTable } from './status.ts';

const member = (name: string) => ({
  ...{ id: '1', name, addresses: ['h:1'], clientUrls: [], role: 'voter' as const },
  ...{ leader: false, reachable: true, problems: [] },
});
const role = { role: 'voter' as const, responding: true };

test('names the process of each member and client that has reported one', () => {
  const text = memberTable([member('new'), member('old')], {
    roles: [
      { ...role, name: 'new', process: { host: 'web', pid: 7, dataDir: '/a\nb' } },
      { ...role, name: 'old' },
    ],
    ...{ clients: 1, failuresTolerated: 0 },
    clientProcesses: [{ host: 'cron', pid: 8, dataDir: '/c' }],
  });
  expect(text.split('\n').map((line) => line.split(/ +/).slice(2))).toEqual([
    ['ROLE', 'STATE', 'ADDRESS', 'HOST', 'PID', 'DIRECTORY'],
    ['voter', 'online', 'h:1', 'web', '7', expect.stringMatching(/^\/a.+b$/)],
    ['voter', 'online', 'h:1', '-', '-', '-'],
    ['client', 'online', '-', 'cron', '8', '/c'],
  ]);
});
