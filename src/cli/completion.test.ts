import { spawnSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { skipOnWindows } from '../../test/processes/windows.ts';
import { completedOf, completionFor } from './completion.ts';

const members = completedOf(
  'members',
  `quorate members [list]         who belongs to a cluster
quorate members add ADDRESS    announce a member

  --learner, --ca-file FILE      one; it's not two
  -w json                        as JSON

  Example: quorate members add x --not-mine`,
);
const shells = completedOf('completion', 'quorate completion bash|zsh   for shells');

test("derives completions from a command's usage text", () => {
  expect(members).toEqual({
    name: 'members',
    about: 'who belongs to a cluster',
    words: ['list', 'add', '--learner', '--ca-file', '-w'],
  });
  expect(shells.words).toEqual(['bash', 'zsh']);
});

test.for<[string[], string]>([
  [['m'], 'members'],
  [['members', '--l'], '--learner'],
  [['completion', ''], 'bash zsh'],
])('the bash completion script completes the typed words %j', ([words, completed], context) => {
  skipOnWindows(context, 'POSIX shell');
  const script = `${completionFor('bash', [members, shells])}
COMP_WORDS=(quorate "$@")
COMP_CWORD=$#
_quorate
echo "\${COMPREPLY[@]}"`;
  const { stdout, stderr } = spawnSync('bash', ['-c', script, 'bash', ...words], {
    encoding: 'utf8',
  });
  expect([stdout.trim(), stderr]).toEqual([completed, '']);
});

test('supports zsh and fish, but not unknown shells', () => {
  expect(completionFor('zsh', [members])).toMatch(/^#compdef quorate\n/);
  expect(completionFor('fish', [members])).toContain('complete -c quorate');
  expect(completionFor('cmd', [members])).toBeUndefined();
});
