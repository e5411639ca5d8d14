/** Rules for file names, lengths, opening comments and forbidden words. */
import { isGenerated, isModule, isSource, isTest, type Project, syntaxOf } from '../project.ts';

const linesMax = 500;
const functionLinesMax = 90;

const kebabCase = /^\.?[a-z0-9]+(-[a-z0-9]+)*(\.[a-z0-9]+(-[a-z0-9]+)*)*$/;

/** Generically named folders attract unrelated code. */
const emptyNames = new Set(['utils', 'util', 'common', 'misc', 'helpers', 'helper']);

/** Files and folders with code in them are named in kebab-case, after their subject. */
export function fileNames(project: Project): string[] {
  const written = (path: string): boolean => isModule(path) && !isGenerated(path);
  return [...project.files.keys()].filter(written).flatMap((path) => {
    const parts = path.split('/');
    return [
      ...parts
        .filter((part) => !kebabCase.test(part))
        .map((part) => `${path}:1 "${part}" is not in kebab-case`),
      ...parts
        .filter((part) => emptyNames.has(part.split('.')[0] ?? ''))
        .map((part) => `${path}:1 "${part}" says nothing about what is in it`),
    ];
  });
}

/** A file over the limit must be split, unless its opening comment gives a reason: `Length: …`. */
export function fileLengths(project: Project): string[] {
  return [...project.files].flatMap(([path, text]) => {
    if (!isModule(path) || isGenerated(path)) return [];
    const lines = text.trimEnd().split('\n').length;
    if (lines <= linesMax || /Length: \S/.test(syntaxOf(project, path).opening)) return [];
    return [`${path}:1 has ${lines} lines, and no "Length: …" in its opening comment says why`];
  });
}

/** A function fits on a screen. Tests, and the markup of components, may be longer. */
export function functionLengths(project: Project): string[] {
  return [...project.files.keys()]
    .filter((path) => isModule(path) && !path.endsWith('.tsx') && !isGenerated(path))
    .filter((path) => !isTest(path) && !path.startsWith('test/'))
    .flatMap((path) =>
      syntaxOf(project, path)
        .functions.filter(({ lines }) => lines > functionLinesMax)
        .map(({ line, lines }) => `${path}:${line} a function has ${lines} lines`),
    );
}

/**
 * Matches references to this repository's files. Other projects' files are in capitals or in
 * `doc/`.
 */
const fileName = /(?<![\w/.:-])(?!doc\/)[a-z0-9./-]*[a-z0-9-]\.(?:ts|tsx|mjs|md)\b/g;

/** Comments must be self-contained: no references to missing files or to "above". */
export function reasonsInPlace(project: Project): string[] {
  const paths = [...project.files.keys()];
  const isHere = (name: string): boolean => {
    const plain = name.replace(/^(?:\.{1,2}\/)+/, '');
    return paths.some((path) => path === plain || path.endsWith(`/${plain}`));
  };
  return paths
    .filter((path) => isModule(path) && !isGenerated(path) && !path.startsWith('test/tidy/'))
    .flatMap((path) =>
      syntaxOf(project, path).comments.flatMap(({ text, line }) => [
        ...(/\bSee above\b/.test(text) ? [`${path}:${line} "See above" says nothing`] : []),
        ...[...text.matchAll(fileName)]
          .filter(([name]) => !isHere(name))
          .map(([name]) => `${path}:${line} there is no ${name} here`),
      ]),
    );
}

/** Each product module opens with a comment that describes it. */
export function openings(project: Project): string[] {
  return [...project.files.keys()]
    .filter((path) => isSource(path) && !isGenerated(path))
    .filter((path) => syntaxOf(project, path).opening.trim().length < 30)
    .map((path) => `${path}:1 does not open with a comment that says what the module is`);
}

/** An interpolated assertion message must be built lazily: see `src/base/assert.ts`. */
export function assertionTexts(project: Project): string[] {
  const madeAlways = /\bassert\([^;`]*?,\s*`[^`]*\$\{[^`]*`,?\s*\);/g;
  return [...project.files]
    .filter(([path]) => isSource(path) && path.startsWith('src/'))
    .flatMap(([path, text]) => Array.from(text.matchAll(madeAlways), (found) => ({ path, found })))
    .filter(({ found }) => !/=>\s*`/.test(found[0]))
    .map(
      ({ path, found }) => `${path}: the text of ${found[0]} is made though it may not be needed`,
    );
}

/** fast-check runs a property asynchronously, so a test that does not wait for it checks nothing. */
export function awaitedProperties(project: Project): string[] {
  const notAwaited = /(?<!await )\bfc\.(assert|check)\(/;
  return [...project.files]
    .filter(([path]) => isModule(path) && !path.startsWith('test/tidy/'))
    .flatMap(([path, text]) =>
      text
        .split('\n')
        .flatMap((line, index) =>
          notAwaited.test(line) ? [`${path}:${index + 1} a property is not awaited`] : [],
        ),
    );
}

/** What must not be committed. The patterns are written so that they do not match themselves. */
const words: readonly (readonly [RegExp, string])[] = [
  [/\b(TO[D]O|FIX[M]E|XX[X])\b/, 'unfinished work'],
  // Match only the two-word form: the single word that starts with `un` names a gRPC status.
  [/\bnot[ -]imple[m]ented\b/i, 'unfinished work'],
  [/(^|["'`(\s=])\/(wor[k]|roo[t]|hom[e]|User[s])\/[\w.-]/, "a path of someone's machine"],
  [/\b[A-Z]:\\User[s]\\/, "a path of someone's machine"],
  [/\bregistr[y]\.[a-z0-9-]+\.[a-z]+/, "a registry's host"],
  [/"resolve[d]": *"http/, "a registry's host"],
];

/** No file names unfinished work, a path of the machine it was written on, or a package registry. */
export function forbiddenWords(project: Project): string[] {
  return [...project.files].flatMap(([path, text]) =>
    text
      .split('\n')
      .flatMap((line, index) =>
        words
          .filter(([pattern]) => pattern.test(line))
          .map(
            ([pattern, what]) => `${path}:${index + 1} ${what}: ${pattern.exec(line)?.[0].trim()}`,
          ),
      ),
  );
}
