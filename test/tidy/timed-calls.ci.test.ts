/** `npm run bench -- calls` has a row for every public call of the store and its adapters, or a reason for none. */
import path from 'node:path';
import type { Type } from 'typescript/sync';
import { afterAll, expect, test } from 'vitest';
import { suites, untimed } from '../../bench/calls/suites.ts';
import { TypeGraph } from '../compat/type-graph.mjs';

const graph = new TypeGraph(path.resolve(import.meta.dirname, '../..'));
afterAll(() => graph.close());

/** Every other entry point is the store or an adapter. */
const otherEntries =
  /^quorate(\/(raft|gossip|sim|testing|server|client|cluster|service|console))?$/;
/** An inherited method needs no second row. */
const parents: Record<string, string> = {
  Store: 'Keyspace',
  Workflow: 'Queue',
  WorkflowRun: 'ItemRun',
};
const isExcused = (name: string) => Object.values(untimed).some((pattern) => pattern.test(name));

const methodsOf = (types: Type[]): string[] =>
  [...graph.edges(types)]
    .filter(
      ([step, of]) =>
        /^\.\w/.test(step) && graph.edges(of).has('()') && !of.some((type) => graph.isHidden(type)),
    )
    .map(([step]) => step);

const publicNames = [...graph.exports].flatMap(([exported, types]) => {
  const [, entry = '', isType, name = ''] = /^(.*)#(type:)?(.*)/.exec(exported)!;
  if (otherEntries.test(entry) || name.endsWith('Options')) return [];
  if (isExcused(entry)) return [entry];
  if (!isType) return graph.edges(types).has('()') || graph.edges(types).has('new()') ? [name] : [];
  const inherited = methodsOf(graph.exports.get(`${entry}#type:${parents[name]}`) ?? []);
  return methodsOf(types)
    .filter((method) => !inherited.includes(method))
    .map((method) => name + method);
});

/** `Queue.push + cancel, delayed` times `Queue.push` and `Queue.cancel`. */
const timed = suites
  .flatMap(({ rows }) => Object.keys(rows))
  .flatMap((row) => row.split(', '))
  .flatMap((part) => {
    const [owner, methods] = part.split('.');
    return methods?.split(' + ').map((method) => `${owner}.${method}`) ?? [part];
  });

test('every public call has a row, or a reason for having none', () => {
  expect(publicNames).toEqual(
    expect.arrayContaining(['Queue.push', 'KeyvStorage.get', 'localSessions']),
  );
  expect(publicNames.filter((name) => !timed.includes(name) && !isExcused(name))).toEqual([]);
});

test.each(Object.entries(untimed))('a public call needs the reason: %s', (_, pattern) => {
  expect(publicNames.filter((name) => pattern.test(name) && !timed.includes(name))).not.toEqual([]);
});
