/**
 * Pure layers must depend only on their input, or the simulator and replays could not reproduce
 * their behavior.
 */

import { layerOf, pureLayers } from '../layers.ts';
import { isSource, type Project, syntaxOf } from '../project.ts';

/** Globals with side effects or nondeterminism, grouped by the reason they are forbidden. */
const forbiddenNames: Readonly<Record<string, readonly string[]>> = {
  'a clock': ['Date', 'performance', 'Temporal'],
  'a source of randomness': ['Math.random', 'crypto', 'Crypto', 'SubtleCrypto'],
  'a timer': [
    ...['setTimeout', 'setInterval', 'setImmediate', 'queueMicrotask', 'requestAnimationFrame'],
    ...['clearTimeout', 'clearInterval', 'clearImmediate'],
  ],
  'a promise or signal': ['Promise', 'PromiseLike', 'AbortSignal', 'AbortController'],
  'the platform': [
    ...['process', 'Buffer', 'NodeJS', 'require', 'globalThis', 'global', 'window', 'self'],
    ...['navigator', 'console', 'fetch', 'WebSocket', 'Worker', 'EventTarget'],
  ],
  "dependent on the reader's language": [
    ...['Intl', '.localeCompare', '.toLocaleString', '.toLocaleLowerCase', '.toLocaleUpperCase'],
    ...['.toLocaleDateString', '.toLocaleTimeString'],
  ],
  'dependent on when memory is collected': ['WeakRef', 'FinalizationRegistry'],
};

const whatIsWrong = new Map(
  Object.entries(forbiddenNames).flatMap(([what, names]) => names.map((name) => [name, what])),
);

export function purity(project: Project): string[] {
  return [...project.files.keys()]
    .filter((path) => isSource(path) && pureLayers.has(layerOf(path) ?? ''))
    .flatMap((path) => {
      const { imports, uses, waits } = syntaxOf(project, path);
      return [
        ...imports
          .filter(({ specifier }) => !specifier.startsWith('.'))
          .map(({ specifier, line }) => `${path}:${line} a pure layer imports ${specifier}`),
        ...uses
          .filter(({ name }) => whatIsWrong.has(name))
          .map(({ name, line }) => `${path}:${line} ${name} is ${whatIsWrong.get(name)}`),
        ...waits.map(({ name, line }) => `${path}:${line} a pure layer may not wait: ${name}`),
      ];
    });
}
