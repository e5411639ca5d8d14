/** Summarizes V8 CPU profiles by the folders and functions that took the most time. */
import fs from 'node:fs';
import { SourceMap } from 'node:module';
import { join } from 'node:path';

interface Frame {
  readonly functionName: string;
  readonly url: string;
  readonly lineNumber: number;
  readonly columnNumber: number;
}

interface Share {
  readonly name: string;
  readonly share: number;
}

/** The fields of a `.cpuprofile` file that are used here. */
export interface CpuProfile {
  readonly nodes: readonly { readonly id: number; readonly callFrame: Frame }[];
  readonly samples: readonly number[];
  readonly timeDeltas: readonly number[];
}

/** The start of a profile is skipped, because it shows module loading and compilation. */
const SKIPPED_MS = 3000;

/** The summary of one process's profile. */
export interface Profile {
  readonly busyMs: number;
  /** Sorted by self time, descending. */
  readonly functions: readonly Share[];
  readonly folders: readonly Share[];
}

/** All profiles in a folder, busiest first. The busiest is the leader's. */
export function readProfiles(folder: string): readonly Profile[] {
  const profiles = fs
    .readdirSync(folder)
    .map((file) => profileOf(JSON.parse(fs.readFileSync(join(folder, file), 'utf8'))));
  return profiles.sort((a, b) => b.busyMs - a.busyMs);
}

/** @param skippedMs how much of the start of the profile to ignore */
export function profileOf(
  { nodes, samples, timeDeltas }: CpuProfile,
  skippedMs = SKIPPED_MS,
): Profile {
  const frames = new Map(nodes.map(({ id, callFrame }) => [id, inSource(callFrame)]));
  const times = new Map<Frame, number>();
  let busyUs = 0;
  let elapsedUs = 0;
  for (const [at, id] of samples.entries()) {
    const frame = frames.get(id)!;
    const tookUs = timeDeltas[at]!;
    elapsedUs += tookUs;
    if (isIdleOrProfiler(frame) || elapsedUs < skippedMs * 1000) continue;
    busyUs += tookUs;
    times.set(frame, (times.get(frame) ?? 0) + tookUs);
  }
  const sharesBy = (nameOf: (frame: Frame) => string): Share[] => {
    const shares = new Map<string, number>();
    for (const [frame, tookUs] of times) {
      const name = nameOf(frame);
      shares.set(name, (shares.get(name) ?? 0) + tookUs / busyUs);
    }
    return [...shares].map(([name, share]) => ({ name, share })).sort((a, b) => b.share - a.share);
  };
  return { busyMs: busyUs / 1000, folders: sharesBy(folderOf), functions: sharesBy(functionOf) };
}

const sourceMaps = new Map<string, SourceMap>();

/** Maps a frame in the bundled library to its source file. */
function inSource(frame: Frame): Frame {
  const { url, lineNumber, columnNumber } = frame;
  if (!/^file:.*\/dist\/lib\//.test(url)) return frame;
  const file = new URL(`${url}.map`);
  if (!sourceMaps.has(url) && fs.existsSync(file))
    sourceMaps.set(url, new SourceMap(JSON.parse(fs.readFileSync(file, 'utf8'))));
  const entry = sourceMaps.get(url)?.findEntry(lineNumber, columnNumber);
  if (entry === undefined || !('originalSource' in entry)) return frame;
  return {
    ...frame,
    url: entry.originalSource.replace('../..', '/dist'),
    lineNumber: entry.originalLine,
  };
}

/** `dispatch` and `node:inspector` are the profiler itself. */
function isIdleOrProfiler({ functionName, url }: Frame): boolean {
  if (url === 'node:inspector') return true;
  return url === '' && (functionName === '(idle)' || functionName === 'dispatch');
}

function functionOf({ functionName, url, lineNumber }: Frame): string {
  const location = url === '' ? '' : `  ${url.replace(/^.*\/dist\//, '')}:${lineNumber + 1}`;
  return `${functionName || '(anonymous)'}${location}`;
}

function folderOf({ functionName, url }: Frame): string {
  if (url === '') return functionName.startsWith('(') ? functionName : '(native, system calls)';
  if (url.startsWith('node:')) return "(Node's modules)";
  return /\/(?:node_modules|dist\/src)\/([^/]+)/.exec(url)?.[1] ?? '(other)';
}

/** Formats a profile: the folders with at least 1 % of the time, and the top `count` functions. */
export function profileLines(
  { busyMs, folders, functions }: Profile,
  count: number,
): readonly string[] {
  const lineOf = ({ name, share }: Share): string =>
    `${(share * 100).toFixed(1).padStart(6)} %  ${name}`;
  return [
    `${Math.round(busyMs).toLocaleString('en')} ms of work; self time by folder`,
    ...folders.filter(({ share }) => share >= 0.01).map(lineOf),
    'by function',
    ...functions.slice(0, count).map(lineOf),
  ];
}
