/**
 * Records a log for each released behaviour of the rules that has none:
 *
 *     npm run record-logs [-- SEEDS]
 *
 * It takes the log from scripts.ts or from the fuzzer, shrinks it, and asks the release for its hash.
 */
import { existsSync, writeFileSync } from 'node:fs';
import { brotliCompressSync } from 'node:zlib';
import { type RuleBehaviour, releaseOf } from '../../../src/base/behaviours.ts';
import type { Release } from '../../../src/base/features.ts';
import { encodeCommand } from '../../../src/kv/command.ts';
import type { AppliedBatch } from '../../../src/primitives/native/batch-runner.ts';
import { EntryGenerator } from '../../store/support/fuzz/generator.ts';
import { releasedBuild } from '../../store/support/fuzz/harness.ts';
import { featuresBefore } from '../features.ts';
import {
  behavioursOfRules,
  commitBefore,
  hashesBefore,
  hashesIfForced,
  logsFile,
  readLogs,
  startLog,
} from './replay.ts';
import { Script, scripts } from './scripts.ts';

const logs = existsSync(logsFile) ? readLogs() : {};
const missing = () => behavioursOfRules().filter((behaviour) => logs[behaviour] === undefined);

/** The log up to the first entry that depends on the behaviour. Empty if none does. */
function cut(
  behaviour: RuleBehaviour,
  entries: readonly Uint8Array[],
  hashes = hashesBefore(behaviour, entries),
) {
  const last = hashesIfForced(behaviour, entries).findIndex((hash, at) => hash !== hashes[at]);
  return entries.slice(0, last + 1);
}

function randomLog(level: Release, seed: number): Uint8Array[] {
  const generator = new EntryGenerator(seed, {
    amplifying: 0,
    released: level === 'release-0.4' && seed % 2 === 0,
  });
  const entries = [...new Script(level).finalize().entries];
  const { machine, apply } = startLog(featuresBefore(level));
  for (const entry of entries) apply(entry);
  while (entries.length < 250) {
    const command = generator.next(machine.model.revision);
    entries.push(encodeCommand(command, undefined));
    const outcome = apply(entries.at(-1)!);
    if (command.type === 'store' && outcome.ok && outcome.value !== undefined)
      generator.observe(outcome.value as AppliedBatch);
  }
  return entries;
}

/** Drops ever smaller runs of entries, from the end, while the log still needs the behaviour. */
function shrink(behaviour: RuleBehaviour, log: readonly Uint8Array[]): readonly Uint8Array[] {
  let entries = log;
  for (let size = entries.length >> 1; size >= Math.max(1, entries.length >> 3); size >>= 1)
    for (let at = entries.length - size; at >= 0; at -= size) {
      const shorter = cut(behaviour, entries.toSpliced(at, size));
      if (shorter.length > 0) entries = shorter;
    }
  return entries;
}

async function record(behaviour: RuleBehaviour, entries: readonly Uint8Array[]): Promise<void> {
  const build = await releasedBuild({ skip() {} }, commitBefore(releaseOf(behaviour)));
  const hash = hashesBefore(behaviour, entries, build).at(-1)!;
  if (hash !== hashesBefore(behaviour, entries).at(-1))
    return console.error(`${behaviour}: this build and the release disagree about a log`);
  logs[behaviour] = {
    hash,
    entries: entries.map((entry) => Buffer.from(entry).toString('base64')),
  };
  writeFileSync(logsFile, brotliCompressSync(JSON.stringify(logs)));
  console.log(`${behaviour}: ${entries.length} entries`);
}

for (const behaviour of missing()) {
  const script = new Script(releaseOf(behaviour));
  scripts[behaviour]?.(script);
  const entries = cut(behaviour, script.entries);
  if (entries.length > 0) await record(behaviour, entries);
}
for (let seed = 1; seed <= Number(process.argv[2] ?? 10); seed++)
  for (const [level, behaviours] of Map.groupBy(missing(), releaseOf)) {
    const entries = randomLog(level, seed);
    const hashes = hashesBefore(behaviours[0]!, entries);
    for (const behaviour of behaviours) {
      const found = cut(behaviour, entries, hashes);
      if (found.length > 0) await record(behaviour, shrink(behaviour, found));
    }
  }
if (missing().length > 0) throw new Error(`add a log to scripts.ts for: ${missing().join(', ')}`);
