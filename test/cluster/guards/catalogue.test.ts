/** Keeps the list of guards in step with the arguments, the code and the tests. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { guards } from './guards.ts';

const textOf = (path: string) =>
  readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8').replaceAll('\r\n', '\n');
const asProse = (text: string) => text.replace(/\n \*\s+/g, ' ').toLowerCase();

test.each(guards.map((guard) => [guard.says, guard] as const))(
  '"%s" has its sentence, its guard and its test',
  (_, { argument, says, removal: [file, find], test: [testFile, name] }) => {
    expect(asProse(textOf(`src/${argument}`))).toContain(says.toLowerCase());
    expect(textOf(`src/${file}`).split(find)).toHaveLength(2);
    expect(textOf(testFile)).toContain(name);
  },
);
