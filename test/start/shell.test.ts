/** `npm start` prints commands that the user's shell accepts. */
import { expect, test } from 'vitest';
import { shellOf } from '../../scripts/start/shell.mjs';

const USERPROFILE = 'C:\\Users\\me';

test.each([
  ['darwin', { SHELL: '/bin/zsh' }, `export A=1; curl 'u?v'; curl u -d '{"k":1}'; kill -9 7`],
  [
    'win32',
    { MSYSTEM: 'MINGW64' },
    `export A=1; curl 'u?v'; curl u -d '{"k":1}'; taskkill -F -PID 7`,
  ],
  [
    'win32',
    { USERPROFILE, PSModulePath: 'C:\\Windows\\Modules' },
    'set A=1; curl.exe u?v; curl.exe u -d "{\\"k\\":1}"; taskkill /F /PID 7',
  ],
  [
    'win32',
    { USERPROFILE, PSModulePath: `${USERPROFILE}\\Documents\\PowerShell\\Modules` },
    `$env:A = '1'; curl.exe u?v; '{"k":1}' | curl.exe u -d '@-'; taskkill /F /PID 7`,
  ],
])('prints commands for the shell on %s with the environment %j', (platform, env, expected) => {
  const { setVariable, get, send, kill } = shellOf(platform, env);
  expect([setVariable('A', '1'), get('u?v'), send('u', '{"k":1}'), kill(7)].join('; ')).toBe(
    expected,
  );
});
