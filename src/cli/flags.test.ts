import { expect, test } from 'vitest';
import { parseFlags } from './flags.ts';

const kinds = { name: 'text', join: 'list', port: 'number', replay: 'switch' } as const;

test('parses one or two dashes, = or a space, repeated flags and positional arguments', () => {
  const args = [
    '-name=a',
    '--join',
    'x:1',
    'word',
    '-join=y',
    '--port',
    '80',
    '-replay',
    '--',
    '-z',
  ];
  expect(parseFlags(args, kinds)).toEqual({
    flags: { name: 'a', join: ['x:1', 'y'], port: 80, replay: true },
    positionals: ['word', '-z'],
  });
  expect(parseFlags(['-replay=false', '-name='], kinds).flags).toEqual({
    name: '',
    join: [],
    port: undefined,
    replay: false,
  });
});

test.each([
  [['-nmae=a'], 'unknown flag -nmae'],
  [['-__proto__=a'], 'unknown flag'],
  [['-name'], '-name needs a value'],
  [['-name=a', '-name=b'], '-name was specified more than once'],
  [['-port=x'], '-port needs a number'],
  [['-port='], '-port needs a number'],
  [['-replay=maybe'], '-replay must be true or false'],
])(
  'the invalid arguments %j are reported as an error or left as positional arguments',
  (args, message) => {
    try {
      const { positionals } = parseFlags(args, kinds);
      // Anything that is not a flag stays a positional argument.
      expect(positionals).toEqual(args);
    } catch (error) {
      expect(error).toMatchObject({ code: 'invalid-config' });
      expect((error as Error).message).toContain(message);
    }
  },
);
