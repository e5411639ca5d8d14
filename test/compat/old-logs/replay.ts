/** Replays a log of the store's state machine, in this build or in a release's. */
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { brotliDecompressSync } from 'node:zlib';
import { type RuleBehaviour, releaseByBehaviour, releaseOf } from '../../../src/base/behaviours.ts';
import { type Features, type Release, releases } from '../../../src/base/features.ts';
import { type Build, thisBuild } from '../../store/support/fuzz/harness.ts';
import { featuresBefore } from '../features.ts';
import { releases as commits } from '../released.ts';
import { digestOf } from '../state-digest.ts';

/** Entries from before a behaviour, in base64, and the hash of the state that their release reached. */
export interface OldLog {
  readonly entries: readonly string[];
  readonly hash: string;
}

export const logsFile = path.join(import.meta.dirname, '../written/old-logs.packed');

export function readLogs(): Partial<Record<RuleBehaviour, OldLog>> {
  return JSON.parse(brotliDecompressSync(readFileSync(logsFile)).toString());
}

/** The last release without the level. The first level is that of the second release. */
export const commitBefore = (level: Release) => commits[releases.indexOf(level)]!;

/** The released behaviours that the store's rules name. */
export function behavioursOfRules(): RuleBehaviour[] {
  const source = path.join(import.meta.dirname, '../../../src');
  const rules = readdirSync(path.join(source, 'primitives'), { recursive: true, encoding: 'utf8' })
    .filter((name) => /(?<!\.test)\.ts$/.test(name))
    .map((name) => `primitives/${name}`);
  const text = [...rules, 'kv/machine.ts']
    .map((name) => readFileSync(path.join(source, name), 'utf8'))
    .join()
    // The rules name this only as an action, which the leader proposes from its level on.
    .replaceAll("'read-leases'", '');
  return [...releaseByBehaviour]
    .filter(
      ([name, level]) => releases.indexOf(level) < commits.length - 1 && text.includes(`'${name}'`),
    )
    .map(([name]) => name);
}

/** Returns a new state machine, and a function that applies the next entry to it. */
export function startLog(features: Features, build: Build = thisBuild) {
  const machine = new build.KvMachine(
    new build.LayeredStore(new build.MemoryOrderedStore(() => {})),
  );
  // The rules of 0.3 have bugs that fail a call, and must do so again.
  machine.store.onBug = () => {};
  let index = 0;
  const apply = (entry: Uint8Array) =>
    machine.apply(entry, { index: ++index, term: 1, timeMs: 0, features });
  return { machine, apply };
}

/** The hash of the state after each entry, at the level before the behaviour's. The last also covers the records. */
export function hashesBefore(
  behaviour: RuleBehaviour,
  entries: readonly Uint8Array[],
  build?: Build,
): string[] {
  return hashesAt(featuresBefore(releaseOf(behaviour)), entries, build);
}

/** Like {@link hashesBefore}, as if the rules no longer asked for the behaviour, but always had it. */
export function hashesIfForced(behaviour: RuleBehaviour, entries: readonly Uint8Array[]): string[] {
  const levels = releaseByBehaviour as Map<RuleBehaviour, Release>;
  const level = releaseOf(behaviour);
  levels.set(behaviour, releases[0]!);
  try {
    return hashesAt(featuresBefore(level), entries);
  } finally {
    levels.set(behaviour, level);
  }
}

function hashesAt(features: Features, entries: readonly Uint8Array[], build?: Build): string[] {
  const { machine, apply } = startLog(features, build);
  return entries.map((entry, at) => {
    apply(entry);
    return at === entries.length - 1 ? digestOf(machine) : `${machine.hash()}`;
  });
}
