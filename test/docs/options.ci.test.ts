/** The reference is generated from docstrings, so every public option needs one that states its default. */
import { posix } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseSync, Visitor } from 'oxc-parser';
import { expect, it } from 'vitest';
import { isSource, readProject, syntaxOf } from '../tidy/project.ts';

const project = readProject(fileURLToPath(new URL('../..', import.meta.url)), []);
/** Each option as `path Type.name`, and whether it is documented. */
const options = new Map<string, boolean>();
const visited = new Set<string>();

/** Follows imports and re-exports to a type, and records its properties and those of its base types. */
function visit(path: string, name: string): void {
  const text = project.files.get(path);
  if (text === undefined || visited.has(`${path} ${name}`)) return;
  visited.add(`${path} ${name}`);
  const { program, comments, module } = parseSync(path, text);
  for (const each of syntaxOf(project, path).exports) {
    if (each.name === name && each.from) visit(posix.join(path, '..', each.from), each.sourceName);
  }
  for (const { entries, moduleRequest } of module.staticImports) {
    const imported = entries.find(({ localName }) => localName.value === name)?.importName.name;
    if (imported) visit(posix.join(path, '..', moduleRequest.value), imported);
  }
  const bases: string[] = [];
  new Visitor({
    TSInterfaceDeclaration({ id, body, extends: heritage }) {
      if (id.name !== name) return;
      // Also matches the type inside `Omit<…>` or `Partial<…>`.
      for (const { start, end } of heritage) bases.push(...text.slice(start, end).split(/\W+/));
      for (const member of body.body) {
        if (!('key' in member)) continue;
        const comment = comments.findLast(({ end }) => end <= member.start);
        const docstring =
          comment && !text.slice(comment.end, member.start).trim() ? comment.value : '';
        const option = text.slice(member.key.start, member.key.end);
        options.set(
          `${path} ${name}.${option}`,
          docstring.startsWith('*') && (!member.optional || /\bdefault|@internal/i.test(docstring)),
        );
      }
    },
  }).visit(program);
  for (const base of bases) visit(path, base);
}

it('documents every public option with its default', () => {
  const entryPoints = [...project.files.keys()].filter(
    (path) => isSource(path) && posix.dirname(path) === 'src',
  );
  for (const path of entryPoints) {
    for (const { name, from } of syntaxOf(project, path).exports) {
      if (name === '*' && from) entryPoints.push(posix.join(path, '..', from));
      if (/Options$|^Retention$|^MemberSettings$/.test(name)) visit(path, name);
    }
  }
  expect([...options.keys()]).toContain('src/store/writes/ranges.ts KeyRange.prefix');
  expect([...options.keys()].filter((option) => !options.get(option))).toEqual([]);
});
