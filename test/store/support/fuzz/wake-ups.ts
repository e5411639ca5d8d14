/**
 * Detects missing notifications. A waiting call is checked again only when its channel is notified,
 * so it would otherwise hang forever.
 */

import { expect } from 'vitest';
import type { KvMachine } from '../../../../src/kv/machine.ts';
import { readOutput } from '../../../../src/primitives/output/rules.ts';
import { whenLaneReady } from '../../../../src/primitives/queue/newer-code.ts';
import {
  whenBatchReady,
  whenReady,
  whenRegularReady,
  whenStartable,
} from '../../../../src/primitives/queue/ready-polls.ts';
import type { AnyRule } from '../../../../src/primitives/view.ts';

const waits = ['p', 'q'].flatMap((queue): { rule: AnyRule; args: unknown }[] => [
  { rule: whenReady, args: queue },
  { rule: whenRegularReady, args: queue },
  { rule: whenStartable, args: queue },
  ...[1, 3].map((size) => ({ rule: whenBatchReady, args: { queue, size, awaitsUpload: false } })),
  { rule: whenLaneReady, args: { queue, version: 2 } },
  ...['x', 'y'].map((id) => ({ rule: readOutput, args: { queue, id, mark: '0', position: 0 } })),
]);
const root = { user: 'root', revision: 1_000 };

/** Returns a function to call after each entry. It fails if idle workers would sleep through it. */
export function wakeUpCheck({ store, rules }: KvMachine): (at: string) => void {
  const idle = new Set<(typeof waits)[number]>();
  const notified = new Set<string>();
  store.onApplied = (channels) => {
    for (const channel of channels) notified.add(channel);
  };
  return (at) => {
    const { format } = store;
    // Skip the check during a migration, or while a timer is overdue: it will notify when it fires.
    if (format === undefined || format.migrating !== undefined) return;
    if ((store.nextTimerMs ?? Number.POSITIVE_INFINITY) <= format.nowMs) return;
    for (const wait of waits) {
      const { rule, args } = wait;
      const identity = rules.enabled ? root : undefined;
      const [result] = store.query([[rule.name, args, 0]], identity, format.nowMs).results;
      // A reader that has missed a queue's new retention has no event to wake for.
      if (Array.isArray(result) && Object(result[0]).needsOpening) idle.delete(wait);
      else if (Array.isArray(result) && result[0] === null) idle.add(wait);
      else if (idle.delete(wait))
        expect([...notified], `${rule.name} (${at})`).toContain(rule.channel!(args));
    }
    notified.clear();
  };
}
