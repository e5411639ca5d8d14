/** Finds the application's code on the stack, and shows its values. */
import { isAbsolute, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { inspect } from 'node:util';

const framesMax = 60;

/** The `file:line:column` of each caller outside Node, and whether it is this package's. */
function callers(): { readonly place: string; readonly isOwn: boolean }[] {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = framesMax;
  const { stack = '' } = new Error();
  Error.stackTraceLimit = stackTraceLimit;
  const places = [...stack.matchAll(/^ +at (?:async )?(?:.*? \()?(.+:\d+:\d+)\)?$/gm)]
    .map(([, place = '']) => (place.startsWith('file:') ? fileURLToPath(place) : place))
    .filter(isAbsolute);
  // The first frame is this function's.
  const root = /^(.*[/\\])(?:dist[/\\]\w+|src[/\\]platform[/\\]virtual)[/\\][^/\\]+$/.exec(
    places[0] ?? '',
  )?.[1];
  const isOwn = (place: string) => ['src', 'dist'].some((name) => place.startsWith(root + name));
  return places.map((place) => ({ place, isOwn: isOwn(place) }));
}

const isOfLibrary = (place: string): boolean => place.includes('node_modules');

/** The innermost line of the application. */
export function sourceLine(): string | undefined {
  const place = callers().find(({ place, isOwn }) => !isOwn && !isOfLibrary(place))?.place;
  const near = place && relative(process.cwd(), place);
  return near?.startsWith('..') ? place : near;
}

/** Whether the application made the current call itself, and not through a library. */
export function isCalledByApplication(): boolean {
  const caller = callers().find(({ isOwn }) => !isOwn);
  return caller !== undefined && !isOfLibrary(caller.place);
}

/** A value on one short line. */
export function brief(value: unknown): string {
  if (Error.isError(value)) return `${value.name}: ${value.message.split('\n')[0]}`;
  const limits = { depth: 1, maxArrayLength: 4, maxStringLength: 60, breakLength: Infinity };
  return inspect(value, { ...limits, compact: true }).slice(0, 120);
}
