/** Replicated code must not depend on what differs between hosts: prototypes, locale and time zone. */
import { isSource, type Project, syntaxOf } from '../project.ts';

const replicated =
  /^src\/(engine|machine|mvcc|primitives|storage)\/|^src\/kv\/(machine|command|cluster-table)\.ts$/;

function problemWith(name: string): string | undefined {
  if (name === 'for…in') return 'lists inherited names: use Object.keys';
  if (name === 'JSON.stringify') return 'calls an inherited toJSON: use stringifyJson';
  if (/^(Intl$|\.localeCompare$|\.toLocale)/.test(name)) return "depends on the host's locale";
  if (
    /^\.([gs]et(FullYear|Month|Date|Day|Hours|Minutes)|getTimezoneOffset)$|^Date\.parse$/.test(name)
  )
    return "depends on the host's time zone";
  return undefined;
}

export function hostIndependence(project: Project): string[] {
  return [...project.files.keys()]
    .filter((path) => isSource(path) && replicated.test(path))
    .flatMap((path) =>
      syntaxOf(project, path).uses.flatMap(({ name, line }) => {
        const problem = problemWith(name);
        return problem === undefined ? [] : [`${path}:${line} ${name} ${problem}`];
      }),
    );
}

/** `'error' in outcome` is true of every outcome once the host has added `Object.prototype.error`. */
export function noInheritedFields(project: Project): string[] {
  return [...project.files]
    .filter(([path]) => isSource(path) && (replicated.test(path) || path.startsWith('src/store/')))
    .flatMap(([path, text]) =>
      (text.match(/'\w+' in \w+/g) ?? []).map(
        (test) => `${path}: ${test} may be inherited: use has`,
      ),
    );
}
