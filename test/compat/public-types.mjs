/**
 * The latest release's public types, `public-types.txt`. Each line is a path through the graph of
 * type-graph.mjs, then `->` and the edges that must exist there. After a release, record its types instead:
 *
 *     node test/compat/public-types.mjs CHECKOUT
 *
 * To delete a name, remove it from the report, and add its upgrade step to the changelog.
 */
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { SymbolFlags } from 'typescript/sync';
import { constituents, TypeGraph } from './type-graph.mjs';

/** @typedef {import('./type-graph.mjs').Type} Type */
/** @typedef {Map<string, string[]>} Report */

export const reportFile = path.join(import.meta.dirname, 'public-types.txt');

const omitted = [
  // Internal members, which are visible only because other modules of the package need them.
  /:Member \.(engine|dispatch|deliver|requests|backups|jobs|learners|onStoreCall|open)$/,
  /:Client \.requests$/,
  /Group \.(taking|deleted|answerLeaderCall|leadershipChanged)$/,
  /^quorate\/store#.* \.(part|served)$/,
  /#Listening new/,
  // The error codes are listed only once, under quorate#type:ErrorCode.
  /(QuorateError (new\(0\)|\.code)|\/\w+#type:ErrorCode) :/,
  // The literal type of a version changes with every release.
  /#\w*[vV]ersion :/,
];

/** @param {string} text @returns {Report} */
export function parseReport(text) {
  const lines = text
    .split(/\r?\n/)
    .filter(Boolean)
    .map((line) => line.split(' ->'));
  return new Map(lines.map(([at = '', edges = '']) => [at, edges.split(' ').filter(Boolean)]));
}

/**
 * Follows the report's paths, so additions and renamed internal types make no difference.
 * @param {TypeGraph} graph @param {Report} report
 */
export function missingFrom(graph, report) {
  return [...report].flatMap(([at, expected]) => {
    const [name = '', ...steps] = at.split(' ');
    let types = graph.exports.get(name);
    for (const step of steps) types = types && graph.edges(types).get(step);
    if (types === undefined) return [at];
    const edges = graph.edges(types);
    const exists = (/** @type {string} */ step) =>
      edges.has(step) || (step.startsWith(':"') && edges.has(':string'));
    return expected.filter((step) => !exists(step)).map((step) => `${at} ${step}`);
  });
}

/** @param {Type} type */
const identity = (type) => type.getAliasSymbol() ?? type.getSymbol();

/** Adds the graph's paths to the report. @param {TypeGraph} graph @param {Report} report */
function extend(graph, report) {
  /** A named type is described once: at its export, or else where it is first reached. */
  const described = new Set([...graph.exports.values()].flat().map(identity));
  const isNew = (/** @type {Type} */ type) => {
    const symbol = identity(type);
    if (symbol === undefined || symbol.declarations[0]?.path.endsWith('.d.ts')) return true;
    if (described.has(symbol) || symbol.flags & SymbolFlags.Class) return false;
    described.add(symbol);
    return true;
  };
  /** @param {string} at @param {Type[]} types */
  const record = (at, types) => {
    const edges = [...graph.edges(types)].filter(
      ([step]) => !omitted.some((rule) => rule.test(`${at} ${step}`)),
    );
    const steps = edges.map(([step]) => step);
    // Leave out paths that only end in a primitive type: they would double the report's length.
    const isTrivial =
      steps.every((step) => /^(:\w+|<0>)$/.test(step)) && at.includes(' ') && steps.length < 2;
    if (!isTrivial) report.set(at, [...new Set([...(report.get(at) ?? []), ...steps])].sort());
    return edges;
  };
  const queue = [...graph.exports];
  for (const [at, types] of queue) {
    for (const [step, targets] of record(at, types)) {
      const fresh = targets
        .filter(isNew)
        .flatMap((type) => constituents(type).filter((part) => part === type || isNew(part)));
      if (fresh.length > 0) queue.push([`${at} ${step}`, fresh]);
      // List an options type again for every function that takes it, so that the check notices if
      // one of them later accepts fewer options.
      const options = targets
        .flatMap(constituents)
        .filter((type) => identity(type)?.name.endsWith('Options'));
      record(`${at} ${step}`, options);
    }
  }
}

if (process.argv[1] === import.meta.filename) {
  const graph = new TypeGraph(path.resolve(process.argv[2] ?? '.'));
  /** @type {Report} */
  const report = new Map();
  extend(graph, report);
  graph.close();
  const lines = [...report].map(([at, steps]) => `${[at, '->', ...steps].join(' ')}\n`);
  writeFileSync(reportFile, lines.sort().join(''));
}
