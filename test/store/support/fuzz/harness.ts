/** Applies generated entries to two state machines, and checks that they agree and stay cheap. */

import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect } from 'vitest';
import { hasBehaviour } from '../../../../src/base/behaviours.ts';
import { allFeatures, type Features } from '../../../../src/base/features.ts';
import type { Outcome } from '../../../../src/engine/group/machine.ts';
import { type Command, encodeCommand } from '../../../../src/kv/command.ts';
import { KvMachine, type KvMachineOptions } from '../../../../src/kv/machine.ts';
import type { AuthCommand, AuthIdentity } from '../../../../src/mvcc/auth-rules.ts';
import { toBytes } from '../../../../src/primitives/byte-string.ts';
import type { AppliedBatch } from '../../../../src/primitives/native/batch-runner.ts';
import { sizeOf } from '../../../../src/primitives/native/entry-budget.ts';
import { LayeredStore } from '../../../../src/storage/layered-store.ts';
import { MemoryOrderedStore } from '../../../../src/storage/memory-ordered-store.ts';
import { featuresBefore } from '../../../compat/features.ts';
import { type Release, releasedCheckout } from '../../../compat/released.ts';
import { canonical, recordsOf } from '../../../compat/state-digest.ts';
import { EntryGenerator, type GeneratorOptions } from './generator.ts';
import { legacyKeys } from './legacy-keys.ts';
import { wakeUpCheck } from './wake-ups.ts';

/** The classes of this build or of a release. */
export interface Build {
  readonly KvMachine: typeof KvMachine;
  readonly LayeredStore: typeof LayeredStore;
  readonly MemoryOrderedStore: typeof MemoryOrderedStore;
}

export interface FuzzOptions extends GeneratorOptions {
  readonly entries: number;
  /** The first machine's build. The second is always of this build, with tiny caches. */
  readonly build?: Build;
  readonly features?: Features;
  /**
   * Simulates an upgrade: starts from keys of release 0.2, and applies this many entries with
   * release 0.3, whose bugs may leave traces in the state.
   */
  readonly upgradeAfter?: number;
}

export const releasedFeatures: Features = featuresBefore('release-0.4');

export const thisBuild: Build = { KvMachine, LayeredStore, MemoryOrderedStore };

export async function releasedBuild(
  context: Parameters<typeof releasedCheckout>[0],
  commit: Release = 'e5ad7aa',
): Promise<Build> {
  const checkout = await releasedCheckout(context, commit);
  const files = ['kv/machine.js', 'storage/layered-store.js', 'storage/memory-ordered-store.js'];
  const load = (file: string) => import(pathToFileURL(path.join(checkout, 'dist/src', file)).href);
  return Object.assign({}, ...(await Promise.all(files.map(load))));
}

const tiny: KvMachineOptions = { records: { dirtyBytes: 0, generationBytes: 600 } };
/**
 * The cost limit per entry. Without a budget, a batch that repeats a large call costs over 100 MB.
 */
const entryBytesMax = 48 * 2 ** 20;

class Replica {
  readonly machine: KvMachine;
  /** Bytes put into the store. */
  written = 0;

  constructor(build: Build, options: KvMachineOptions = {}) {
    const store = new build.LayeredStore(new build.MemoryOrderedStore(() => {}));
    for (const method of ['put', 'putCopy'] as const) {
      const put = store[method];
      store[method] = (key, value) => {
        this.written += key.length + value.length;
        put.call(store, key, value);
      };
    }
    this.machine = new build.KvMachine(store, options);
    this.machine.store.onBug = (error) => {
      this.bugs.push(error);
    };
  }

  readonly bugs: unknown[] = [];

  restored(): Replica {
    const next = new Replica(thisBuild, tiny);
    const restore = next.machine.restore();
    for (const chunk of { [Symbol.iterator]: () => this.machine.snapshot() }) restore.chunk(chunk);
    restore.finish();
    return next;
  }
}

/** @returns how many calls of each store operation succeeded */
export function fuzz(seed: number, options: FuzzOptions): Map<string, number> {
  const { entries, build = thisBuild, upgradeAfter } = options;
  let index = 0;
  const isOld = (): boolean => upgradeAfter !== undefined && index < upgradeAfter;
  const generator = new EntryGenerator(seed, {
    amplifying: options.amplifying,
    get released() {
      return options.released === true || isOld();
    },
  });
  const first = new Replica(build);
  let second = new Replica(thisBuild, tiny);
  const succeeded = new Map<string, number>();
  const checkWakeUps = build === thisBuild ? wakeUpCheck(first.machine) : undefined;

  const apply = (command: Command, identity?: AuthIdentity): void => {
    const bytes = encodeCommand(command, identity);
    const features = isOld() ? releasedFeatures : (options.features ?? allFeatures);
    const context = { index: ++index, term: 1, timeMs: 0, features };
    const at = `seed ${seed}, entry ${index}`;
    const writtenBefore = first.written;
    const hashBefore = first.machine.hash();
    const outcome = first.machine.apply(bytes, context);
    const batch =
      command.type === 'store' && outcome.ok ? (outcome.value as AppliedBatch) : undefined;
    expect(sizeOf(batch?.results), `the size of the results (${at})`).toBeLessThan(entryBytesMax);
    // Save only after large entries, so that this replica also keeps unsaved changes in its cache.
    if (bytes.length > 50_000) first.machine.store.records.save();
    expect(first.written - writtenBefore, `the bytes written (${at})`).toBeLessThan(entryBytesMax);
    const other = second.machine.apply(bytes, context);
    // Release 0.3 responds to a reused sequence number without validating its calls.
    const isRevalidated = /"(unknown-command|malformed-message)","details":{},"maybeApplied":true/;
    if (
      build === thisBuild ||
      (first.machine.hash() !== hashBefore && !isRevalidated.test(describe(other)))
    )
      expect(describe(other), at).toBe(describe(outcome));
    expect(second.machine.hash(), at).toBe(first.machine.hash());
    if (batch !== undefined && other.ok) {
      const response = second.machine.store.respond(other.value as AppliedBatch, generator.nowMs);
      expect(response.length, `the size of the response (${at})`).toBeLessThan(entryBytesMax);
      generator.observe(batch);
      for (const [position, result] of batch.results.entries()) {
        const [name] = batch.calls[position]!;
        if (Array.isArray(result)) succeeded.set(name, (succeeded.get(name) ?? 0) + 1);
      }
    }
    if (features === allFeatures) checkWakeUps?.(at);
    // Release 0.3 has bugs that fail a call. Replaying them must give the same outcome.
    const bugs = [...first.bugs.splice(0), ...second.bugs.splice(0)];
    if (build === thisBuild && features !== releasedFeatures) expect(bugs, at).toEqual([]);
  };

  if (upgradeAfter !== undefined) for (const command of legacyKeys(generator)) apply(command);
  apply({
    type: 'store',
    action: 'finalize',
    nowMs: generator.nowMs,
    space: 0,
    batch: Uint8Array.of(),
  });
  do {
    const { nowMs } = generator;
    apply({ type: 'store', action: 'tick', nowMs, space: 0, batch: Uint8Array.of() });
  } while (first.machine.store.format?.migrating !== undefined);
  const hasUsers = seed % 3 === 0;
  if (hasUsers) for (const command of accessRules) apply({ type: 'auth', command });
  while (index < entries) {
    const user = generator.below(4) === 0 ? 'app' : 'root';
    const identity = hasUsers ? { user, revision: 1_000 } : undefined;
    const command = generator.next(first.machine.model.revision);
    // No leader logs it below its level. An older release would reject it, and keep an earlier time.
    const isExpiry = command.type === 'store' && command.action === 'expire';
    if (!isExpiry || hasBehaviour(options.features ?? allFeatures, 'key-timers'))
      apply(command, identity);
    if (generator.below(10) === 0) {
      const queries = generator.queries();
      const ask = ({ machine }: Replica) =>
        canonical(machine.store.query(queries, identity, generator.nowMs).results);
      if (build === thisBuild)
        expect(ask(second), `seed ${seed}, queries after ${index}`).toBe(ask(first));
    }
    if (generator.below(25) === 0) second = second.restored();
  }
  expect(recordsOf(second.machine), `seed ${seed}`).toEqual(recordsOf(first.machine));
  return succeeded;
}

function describe(outcome: Outcome): string {
  if (!outcome.ok) return `${outcome.error}`;
  return canonical((outcome.value as Partial<AppliedBatch> | undefined)?.results ?? null);
}

/** Enables authentication, with `root` and a user `app` who may use `app/`, queue `p` and lock `a`. */
export const accessRules: readonly AuthCommand[] = [
  ...['root', 'app'].flatMap((name): AuthCommand[] => [
    { type: 'user-add', name, passwordHash: Uint8Array.of(), noPassword: true },
    { type: 'role-add', name },
    { type: 'user-grant-role', name, role: name },
  ]),
  ...['app', 'quorate/queue/p', 'quorate/lock/a'].map(
    (prefix): AuthCommand => ({
      type: 'role-grant-permission',
      name: 'app',
      permission: {
        type: 'read-write',
        key: toBytes(`${prefix}/`),
        rangeEnd: toBytes(`${prefix}0`),
      },
    }),
  ),
  { type: 'auth-enable' },
];
