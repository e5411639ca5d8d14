/**
 * What every store operation must obey. The fuzzer makes the calls, and each operation is watched while it
 * runs, so a new one fails here until it is in the generator and keeps each contract.
 */

import { beforeAll, expect, it, vi } from 'vitest';
import { releaseOf } from '../../../src/base/behaviours.ts';
import { allFeatures } from '../../../src/base/features.ts';
import { type Command, encodeCommand } from '../../../src/kv/command.ts';
import { KvMachine } from '../../../src/kv/machine.ts';
import type { AppliedBatch } from '../../../src/primitives/native/batch-runner.ts';
import { isRejection } from '../../../src/primitives/native/rejections.ts';
import { authorizeRetry } from '../../../src/primitives/native/retry-access.ts';
import { rulesByName } from '../../../src/primitives/native/rule-table.ts';
import { delayReasonOf } from '../../../src/primitives/queue/delay-reason.ts';
import { idOfEntry, type RecordItem } from '../../../src/primitives/queue/queue-state.ts';
import { RecordLayout } from '../../../src/primitives/queue/record-layout.ts';
import type { AnyRule, NativeView } from '../../../src/primitives/view.ts';
import { journalOf } from '../../../src/primitives/workflow/journal.ts';
import { LayeredStore } from '../../../src/storage/layered-store.ts';
import { MemoryOrderedStore } from '../../../src/storage/memory-ordered-store.ts';
import { releasedRules } from '../../compat/released-rules.ts';
import { EntryGenerator } from '../support/fuzz/generator.ts';

const rules = [...rulesByName.values()];
const commands = rules.filter(({ query }) => !query).map(({ name }) => name);
const facts = {
  succeeded: new Set<string>(),
  authorized: new Set<string>(),
  unauthorized: new Set<string>(),
  requiredSpace: new Set<string>(),
  changedBeforeRejecting: new Set<string>(),
  ignoredFence: new Set<string>(),
  retriedAsRoot: new Set<string>(),
  changedAsQuery: new Set<string>(),
  requeuedBusyItem: new Set<string>(),
  jumpedQueue: new Set<string>(),
};

/** The running operation, and the item that it names without holding its claim. */
let current: { name: string; id: unknown } | undefined;

/** The fuzzer rarely names a delayed or running item by chance. */
function aimed(view: NativeView, args: unknown): unknown {
  const { queue, id, delayMs } = Object(args);
  if (queue === undefined || id === undefined || delayMs === undefined) return args;
  const layout = RecordLayout.of(view, queue);
  const [entry] = layout.entries(delayMs === 0 ? 'delayed' : 'running', 1);
  return entry === undefined ? args : { ...Object(args), id: idOfEntry(entry) };
}

/** Notes who makes an item wait whose code, or whose run's journal, decides when it goes on. */
function watchItems(): void {
  const note = (layout: RecordLayout, item: RecordItem, state: string): void => {
    const reason = delayReasonOf(layout.name, item, journalOf(layout, item)) ?? item.state;
    const isBusy = ['running', 'sleeping', 'step-backoff', 'held-hook-call'].includes(reason);
    const isRequeued = state === 'waiting' || state === 'delayed';
    if (current?.id !== item.id || !isBusy || !isRequeued) return;
    const endsBackoff =
      current.name === 'reschedule' && reason === 'step-backoff' && state === 'waiting';
    facts.requeuedBusyItem.add(endsBackoff ? 'ended backoff' : current.name);
  };
  const layouts = RecordLayout.prototype;
  const { move, reindex, requeueInTurn } = layouts;
  vi.spyOn(layouts, 'move').mockImplementation(function (this: RecordLayout, ...args) {
    note(this, args[0], args[1]);
    move.apply(this, args);
  });
  vi.spyOn(layouts, 'reindex').mockImplementation(function (this: RecordLayout, ...args) {
    if (args[2] !== undefined) note(this, args[0], 'delayed');
    reindex.apply(this, args);
  });
  vi.spyOn(layouts, 'requeueInTurn').mockImplementation(function (this: RecordLayout, ...args) {
    const [item, delayMs] = args;
    const jumps = item.state === 'delayed' && delayMs === 0;
    if (current !== undefined && jumps) facts.jumpedQueue.add(current.name);
    requeueInTurn.apply(this, args);
  });
}

/** A view that reports each check, as with users enabled. */
function watching(view: NativeView, onCheck: (name: string, args: unknown[]) => void): NativeView {
  return new Proxy(view, {
    get(_, name: keyof NativeView) {
      if (name === 'checksAccess') return true;
      const value: unknown = view[name];
      if (typeof value !== 'function') return value;
      return (...args: unknown[]) => {
        onCheck(name, args);
        return value.apply(view, args);
      };
    },
  });
}

function watch(rule: AnyRule): void {
  const { name, run } = rule;
  rule.run = (given, generated, blobs) => {
    const view = given as NativeView;
    const args = name === 'push' ? generated : aimed(view, generated);
    const used = new Set<string>();
    const watched = watching(view, (method) => used.add(method));
    const { changes } = view.records;
    const hasEffect = () =>
      view.records.changes !== changes || used.has('put') || used.has('delete');
    const attempt = (withArgs: unknown) => {
      current = { name, id: Object(withArgs).id };
      try {
        return run(watched, withArgs, blobs);
      } catch (error) {
        if (isRejection(error) && hasEffect()) facts.changedBeforeRejecting.add(name);
        throw error;
      } finally {
        current = undefined;
      }
    };
    if (takesFence(rule, args)) {
      const stale = { ...Object(args), holding: { key: 'released', token: 1 } };
      if (!isRejected(() => attempt(stale))) facts.ignoredFence.add(name);
    }
    used.clear();
    const result = attempt(args);
    facts.succeeded.add(name);
    if (rule.query && hasEffect()) facts.changedAsQuery.add(name);
    if (used.has('authorize')) facts.authorized.add(name);
    else if (hasEffect()) facts.unauthorized.add(name);
    if (used.has('requireSpace')) facts.requiredSpace.add(name);
    if (!rule.query && needsRootToRetry(rule, args)) facts.retriedAsRoot.add(name);
    return result;
  };
}

function takesFence(rule: AnyRule, args: unknown): boolean {
  const holding = (fence: unknown) => rule.args({ ...Object(args), holding: fence });
  return holding({ key: 'k', token: 1 }) && !holding('no fence');
}

function isRejected(run: () => unknown): boolean {
  try {
    run();
    return false;
  } catch {
    return true;
  }
}

function needsRootToRetry(rule: AnyRule, args: unknown): boolean {
  const checks: unknown[][] = [];
  const authorize = (...check: unknown[]) => checks.push(check);
  const view = { checksAccess: true, native: true, has: () => true, authorize };
  authorizeRetry(view as never, rule, args);
  // The arguments of `delete-range` can name all keys themselves.
  const isEverything = ([, key, end]: unknown[]) => key === '\0' && end === '\0';
  return rule.name !== 'delete-range' && checks.some(isEverything);
}

/** Like the fuzzer's harness, without its costly comparisons. */
function applyGenerated(seed: number): void {
  const generator = new EntryGenerator(seed, { amplifying: 0 });
  const machine = new KvMachine(new LayeredStore(new MemoryOrderedStore(() => {})));
  let index = 0;
  const apply = (command: Command) =>
    machine.apply(encodeCommand(command, undefined), {
      index: ++index,
      term: 1,
      timeMs: 0,
      features: allFeatures,
    });
  for (const action of ['finalize', 'tick'] as const)
    apply({ type: 'store', action, nowMs: generator.nowMs, space: 0, batch: Uint8Array.of() });
  while (index < 400) {
    const command = generator.next(machine.model.revision);
    const outcome = apply(command);
    const batch = command.type === 'store' && outcome.ok ? outcome.value : undefined;
    if (batch !== undefined) generator.observe(batch as AppliedBatch);
    if (index % 20 === 0) machine.store.query(generator.queries(), undefined, generator.nowMs);
  }
}

/** In a full store, `cache-set` and `cache-write` only free. */
const freeing = `cache-drop cache-set cache-write cancel delete-range discard limit-reset purge
    queue-hook-trim tenant-purge unawait unlock`;
const working = `await claim claim-lost extend fail output-open progress queue-configure queue-hook
    race release reruns reschedule resume retry run-defer session step-stop stopping suspend topic-offset`;
const needingNoSpace = `${freeing} ${working}`.split(/\s+/);

/** Some commands check for space only with some arguments. */
const isCovered = () =>
  facts.succeeded.size === rules.length &&
  facts.requeuedBusyItem.has('ended backoff') &&
  commands.every((name) => facts.requiredSpace.has(name) || needingNoSpace.includes(name));

beforeAll(() => {
  const originals = rules.map((rule) => [rule, rule.run] as const);
  for (const rule of rules) watch(rule);
  watchItems();
  try {
    for (let seed = 1; seed <= 40 && !isCovered(); seed++) applyGenerated(seed);
  } finally {
    for (const [rule, run] of originals) rule.run = run;
    vi.restoreAllMocks();
  }
});

const sorted = (names: Iterable<string>) => [...names].sort();

it('the fuzzer runs every operation', () => {
  expect(sorted(facts.succeeded)).toEqual(sorted(rulesByName.keys()));
});

it('`since` names the release that added an operation, and a new one waits for the next release', () => {
  const releaseByRule = new Map(
    Object.entries(releasedRules).flatMap(([release, names]) =>
      names.map((name) => [name, release]),
    ),
  );
  for (const { name, since } of rules) {
    const release = since === 'always' ? 'release-0.3' : releaseOf(since);
    if (releaseByRule.has(name)) expect(release, name).toBe(releaseByRule.get(name));
    else expect(Object.keys(releasedRules), name).not.toContain(release);
  }
  expect([...releaseByRule.keys()].filter((name) => !rulesByName.has(name))).toEqual([]);
});

it('an operation authorizes what it reads or changes', () => {
  expect(sorted(facts.unauthorized)).toEqual([]);
  // A session is a lease, which any user may take. `workflows` reads nothing.
  expect([...rulesByName.keys()].filter((name) => !facts.authorized.has(name))).toEqual([
    'session',
    'workflows',
  ]);
});

it('a retry needs only the permissions of its own keys', () => {
  expect(sorted(facts.retriedAsRoot)).toEqual([]);
});

it('an operation that takes `holding` rejects a stale fence', () => {
  expect(sorted(facts.ignoredFence)).toEqual([]);
});

it('a query or a rejected operation has changed nothing', () => {
  expect(sorted(facts.changedBeforeRejecting)).toEqual([]);
  expect(sorted(facts.changedAsQuery)).toEqual([]);
});

it('only its worker, an event or the end of its backoff requeues an item that runs, sleeps, backs off from a step or is held', () => {
  const allowed = ['resume', 'send', 'send-or-start', 'ended backoff'];
  expect(facts.requeuedBusyItem).toContain('ended backoff');
  expect(sorted(facts.requeuedBusyItem).filter((name) => !allowed.includes(name))).toEqual([]);
});

it('a delayed item that becomes due takes a new turn', () => {
  expect(sorted(facts.jumpedQueue)).toEqual([]);
});

it('a command checks for space, unless it frees space or lets work go on in a full store', () => {
  expect(sorted(commands.filter((name) => !facts.requiredSpace.has(name)))).toEqual(
    sorted(needingNoSpace),
  );
});
