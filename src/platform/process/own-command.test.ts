import { expect, it } from 'vitest';
import { ownCommand } from './own-command.ts';

const bare = { argv: ['/usr/bin/node', '/app/sim/bank.js'], execArgv: [], env: {}, cwd: '/app' };

it.each([
  [{}, 'node sim/bank.js'],
  [{ execArgv: ['--import', 'tsx'] }, 'node --import tsx sim/bank.js'],
  [{ argv: ['node', '/app/a b.js', "it's"] }, "node 'a b.js' 'it'\\''s'"],
  [{ argv: ['node', '/other/x.js'] }, 'node /other/x.js'],
  [{ env: { npm_command: 'test', npm_lifecycle_event: 'test' } }, 'npm test'],
  [{ env: { npm_command: 'run', npm_lifecycle_event: 'sim:bank' } }, 'npm run sim:bank'],
  [{ env: { npm_command: 'run-script', npm_lifecycle_event: 'sim' } }, 'npm run sim'],
  [{ env: { npm_command: 'exec', npm_lifecycle_script: "'tsx'" } }, 'npx tsx sim/bank.js'],
  [
    { env: { npm_command: 'exec', npm_lifecycle_script: 'vitest', VITEST: 'true' } },
    'npx vitest run',
  ],
])('reconstructs the shell command that started the process from %j', (own, command) => {
  expect(ownCommand({ ...bare, ...own })).toBe(command);
});
