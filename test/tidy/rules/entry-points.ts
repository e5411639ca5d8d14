/** Rules for entry points: package.json exports exactly them, and their exports are documented. */
import { posix } from 'node:path';
import { sourcesOf } from '../graph.ts';
import { layerOf } from '../layers.ts';
import { isSource, type Project, syntaxOf } from '../project.ts';

/** `src/raft.ts` ↔ `"./raft"` in package.json's exports, and `src/index.ts` ↔ `"."`. */
export function entryPointsAreExported(project: Project): string[] {
  const entryPoints = [...project.files.keys()].filter(
    (path) => isSource(path) && layerOf(path) === 'entry-points',
  );
  const exported = Object.entries(project.manifest.exports ?? {}).filter(
    ([name]) => name !== './package.json',
  );
  const wanted = new Map(entryPoints.map((path) => [entryOf(path), path]));
  return [
    ...[...wanted]
      .filter(([name]) => !exported.some(([other]) => other === name))
      .map(([name, path]) => `${path}:1 package.json does not export it as "${name}"`),
    ...exported
      .filter(([name, target]) => sourcesOf(target).join() !== wanted.get(name))
      .map(([name]) => `package.json:1 exports "${name}", which is not built from its entry point`),
  ];
}

function entryOf(entryPoint: string): string {
  const name = posix.basename(entryPoint, '.ts');
  return name === 'index' ? '.' : `./${name}`;
}

/** Every name that an entry point exports has a docstring at its declaration. */
export function entryPointsAreDocumented(project: Project): string[] {
  return [...project.files.keys()]
    .filter((path) => isSource(path) && layerOf(path) === 'entry-points')
    .flatMap((path) => undocumented(project, path, undefined, new Set()));
}

/** Where `name` (or everything, if undefined) that `path` exports is declared without docstring. */
function undocumented(
  project: Project,
  path: string,
  name: string | undefined,
  seen: Set<string>,
): string[] {
  const key = `${path} ${name ?? '*'}`;
  if (seen.has(key) || !project.files.has(path)) return [];
  seen.add(key);
  const { exports } = syntaxOf(project, path);
  return exports.flatMap((each) => {
    if (each.from === undefined) {
      if (name !== undefined && each.name !== name) return [];
      return each.documented
        ? []
        : [`${path}:${each.line} ${each.name} is public without docstring`];
    }
    if (!each.from.startsWith('.')) return [];
    const target = posix.join(posix.dirname(path), each.from);
    if (each.sourceName !== '*') {
      if (name !== undefined && each.name !== name) return [];
      return undocumented(project, target, each.sourceName, seen);
    }
    return undocumented(project, target, each.name === '*' ? name : undefined, seen);
  });
}
