/** Logs for the behaviours that random logs rarely depend on. write.ts records them. */
import type { RuleBehaviour } from '../../../src/base/behaviours.ts';
import type { Release } from '../../../src/base/features.ts';
import { type Command, encodeCommand } from '../../../src/kv/command.ts';
import { putRequest } from '../../../src/mvcc/make-request.ts';
import type { AppliedBatch } from '../../../src/primitives/native/batch-runner.ts';
import { encodeMessage, messageKinds } from '../../../src/primitives/native/protocol.ts';
import { accessRules } from '../../store/support/fuzz/harness.ts';
import { featuresBefore } from '../features.ts';
import { startLog } from './replay.ts';

/** Builds a log at the level before `level`, and applies it, so that a call can use earlier results. */
export class Script {
  readonly entries: Uint8Array[] = [];
  nowMs = Date.UTC(2027, 0, 1);
  user: string | undefined;
  isFull = false;
  readonly #log: ReturnType<typeof startLog>;

  constructor(level: Release) {
    this.#log = startLog(featuresBefore(level));
  }

  apply(command: Command): unknown {
    const identity = this.user === undefined ? undefined : { user: this.user, revision: 1_000 };
    this.entries.push(encodeCommand(command, identity));
    const outcome = this.#log.apply(this.entries.at(-1)!);
    if (!outcome.ok) throw outcome.error;
    return outcome.value;
  }

  finalize(): this {
    this.#store('finalize');
    do this.tick(0);
    while (this.#log.machine.store.format?.migrating !== undefined);
    return this;
  }

  tick(afterMs: number): void {
    this.nowMs += afterMs;
    this.#store('tick');
  }

  /** Returns the call's result, or its error. */
  call<Result>(name: string, args: unknown, ...blobs: string[]): Result {
    const header = {
      client: 'c',
      sequence: this.entries.length,
      sinceMs: this.nowMs,
      calls: [[name, args, blobs.length]],
    };
    const bytes = blobs.map((blob) => Buffer.from(blob));
    const batch = encodeMessage(messageKinds.commands, JSON.stringify(header), bytes);
    const [result] = (this.#store('commands', batch) as AppliedBatch).results;
    return (Array.isArray(result) ? result[0] : result) as Result;
  }

  #store(action: 'finalize' | 'tick' | 'commands', batch: Uint8Array = Uint8Array.of()): unknown {
    return this.apply({
      type: 'store',
      action,
      nowMs: this.nowMs,
      space: Number(this.isFull),
      batch,
    });
  }
}

const queue = 'p';
const policy = { attempts: 3, retryMs: 0, visibilityMs: 30_000 };
const stepNamed = (name: string) => ({ kind: 'step', name, occurrence: 0 });

function push(log: Script, id: string, more: object = {}): void {
  log.call('push', { queue, id, chosen: true, ...more }, 'null');
}

function claim(log: Script, lease = 'a1', more: object = {}) {
  log.call('session', { lease, ttlSeconds: 10 });
  const request = { queue, lease, by: 'worker', max: 1, policy, isolation: 0, ...more };
  const [grant] = log.call<{ grants: { id: string; token: number }[] }>('claim', request).grants;
  return { queue, claim: { id: grant?.id, token: grant?.token } };
}

/** Starts an item, and returns the arguments that name its claim. */
function running(log: Script, more: object = {}) {
  push(log.finalize(), 'x', more);
  return claim(log);
}

function fail(log: Script, held: object, more: object = { permanent: true }): void {
  log.call('fail', { ...held, policy, error: 'down', jitter: 0, ...more });
}

function crash(log: Script): void {
  running(log);
  log.apply({ type: 'lease-revoke', id: 0xa1n });
}

function logIn(log: Script): void {
  log.finalize();
  for (const command of accessRules) log.apply({ type: 'auth', command });
  log.user = 'app';
}

export const scripts: Partial<Record<RuleBehaviour, (log: Script) => void>> = {
  'bounded-overdraft'(log) {
    logIn(log);
    log.isFull = true;
    log.call('session', { lease: 'a1', ttlSeconds: 10 });
  },
  'bounded-texts': (log) =>
    log.call('progress', { ...running(log), progress: `"${'x'.repeat(20_000)}"` }),
  'work-budget'(log) {
    // More keys than one step of the migration now converts.
    for (let at = 0; at < 201; at++) log.apply(putRequest(`quorate/counter/${at}`, '1'));
    log.finalize();
  },
  'limit-windows-by-end'(log) {
    log.finalize();
    for (const perMs of [60_000, 59_999, 59_000]) {
      log.call('limit', ['quorate/limit/a', 5, perMs, 1]);
      log.nowMs += 1;
    }
  },
  'cancel-notices'(log) {
    running(log);
    log.call('cancel', { queue, id: 'x' });
  },
  'checked-item-ids'(log) {
    log.call('complete', running(log));
    push(log, 'x', { chosen: undefined });
  },
  'error-details'(log) {
    running(log);
    log.tick(policy.visibilityMs + 1);
  },
  'inclusive-retention'(log) {
    log.call('complete', running(log));
    log.tick(86_400_000);
  },
  'item-weights'(log) {
    fail(log, running(log));
    log.call('send', { queue, id: 'x', name: 'e', value: '1' });
  },
  'small-group-pages'(log) {
    log.finalize();
    for (let at = 0; at < 20; at++) push(log, `x${at}`, { group: `g${at}` });
  },
  'worker-session-owners'(log) {
    logIn(log);
    push(log, 'x');
    claim(log);
  },
  'paged-journals': (log) =>
    log.call('step', { ...running(log), step: stepNamed('s'), result: `"${'x'.repeat(40_000)}"` }),
  'rewinding-retries'(log) {
    fail(log, running(log));
    log.call('retry', { queue, id: 'x', from: 's' });
  },
  'crash-trials': crash,
  'extended-claims': (log) => log.call('extend', { ...running(log), durationMs: 60_000 }),
  'stop-reports'(log) {
    running(log);
    log.call('cancel', { queue, id: 'x' });
  },
  'cut-off-steps'(log) {
    const failure = { attempt: 1, failure: '{}', durationMs: 0, isCutOff: true };
    log.call('step-fail', { ...running(log), step: stepNamed('s'), ...failure });
  },
  'long-journals'(log) {
    running(log);
    log.call('send', { queue, id: 'x', name: 'e', value: '1', idempotencyKey: 'k' });
  },
  'many-parents': (log) =>
    log.call(
      'invoke',
      { ...running(log), step: stepNamed('s'), child: { queue, id: 'y', chosen: true } },
      'null',
    ),
  'postponed-steps': (log) =>
    log.call('step-postpone', { ...running(log), step: stepNamed('s'), delayMs: 1 }),
  'run-endings': (log) => log.call('run-complete', { ...running(log), seen: 0, unread: [] }),
  incarnations: (log) => push(log.finalize(), 'x'),
  'lost-claim-reports': crash,
  'reserved-workers'(log) {
    running(log);
    push(log, 'y');
    claim(log);
    log.apply({ type: 'lease-revoke', id: 0xa1n });
    claim(log, 'b2', { takesTurns: true });
  },
  'restart-times'(log) {
    fail(log, running(log), {});
    log.tick(1_000);
    claim(log);
  },
  'doubtful-steps': (log) =>
    log.call('step-postpone', {
      ...running(log),
      step: stepNamed('s'),
      delayMs: 1,
      isDoubtful: true,
    }),
  'failed-branches': (log) =>
    log.call('reruns', { ...running(log), branches: ['r/0/a'], orders: [], deadlines: [] }),
  'wake-batches'(log) {
    const until = { seen: 0, backsOff: false, batch: { map: 'r/0', ended: 1, delayMs: 1 } };
    log.call('suspend', { ...running(log), pending: [], until });
  },
  'kept-ids': (log) =>
    log.finalize().call('queue-configure', { queue, settings: { limitsIds: true } }),
  'yielding-events'(log) {
    const pushes = [{ queue, id: 'x', chosen: true, ifExists: 'replace-finished' }];
    const events = [{ queue, id: 'x', name: 'e', value: '1' }];
    log.finalize().call('write', { changes: { pushes, events } }, 'null');
  },
};
