/** The backend of a simulated instance. Its calls take time, and faults can strike before and after each. */
import type { RangeRequest } from '../mvcc/request.ts';
import { sleep } from '../ports/sleep.ts';
import type { write } from '../primitives/keys.ts';
import { messageKinds, type WireCall } from '../primitives/native/protocol.ts';
import type { BackgroundRenewal } from '../store/backends/backend.ts';
import { nameOfWire, ownPrefix } from '../store/backends/key-layout.ts';
import {
  type BackendRequest,
  callsOf,
  InstanceBackend,
} from '../store/backends/memory/instance-backend.ts';
import type { CallType } from './plans.ts';
import type { Caller } from './roles.ts';

/** The default of a real store. */
export const sessionTtlMs = 10_000;
/** Renewals would make idle time expensive. So a lease lasts for decades, and this class ends it. */
const leaseTtlMs = 2e12;
const uploadMs = 20;
const connectMs = 2_000;

export class SimulatedBackend extends InstanceBackend {
  override readonly hasManualClock = false;
  override readonly idleProbesMax = 2;
  /** The source line of the latest call of each operation that has not been sent yet. */
  readonly lines = new Map<string, string>();
  /** When the latest cut ends. */
  reconnectsAtMs = 0;
  readonly #instance: Caller;
  #lease: bigint | undefined;

  constructor(instance: Caller) {
    const { stage } = instance;
    super(stage.bucket, stage.random.uint32(), undefined, (callback) => instance.guard(callback));
    this.#instance = instance;
    const { call } = this;
    this.call = (name, input) =>
      call(name, name === 'grantLease' ? ((leaseTtlMs / 1000) as typeof input) : input);
  }

  override get skipsMs(): number {
    return 0;
  }

  override readonly renewInBackground = (id: bigint): BackgroundRenewal => {
    this.#lease = id;
    return { ageMs: () => 0, stop: () => this.expireSession() };
  };

  /** Lets the current session expire, as if its renewals had stopped. */
  expireSession(afterMs = sessionTtlMs): void {
    const { memory } = this.#instance.stage.bucket;
    const lease = this.#lease;
    if (lease === undefined) return;
    memory.clock.after(afterMs, () => {
      if (memory.machine.model.lease(lease) !== undefined) memory.revoke(lease);
    });
  }

  protected override async carry<Reply>(request: BackendRequest, serve: () => Promise<Reply>) {
    // Failing at once would only make the store retry many times.
    const cutLeftMs = this.reconnectsAtMs - this.clock.monotonicMs();
    if (!this.connected) await sleep(this.clock, Math.min(connectMs, cutLeftMs + 1));
    const named = this.connected ? namesOf(request) : [];
    if (named.length === 0) return serve();
    const instance = this.#instance;
    const { stage } = instance;
    const lines = named.map(([, , operation]) => this.lines.get(operation));
    for (const [, , operation] of named) this.lines.delete(operation);
    await instance.travel();
    if (!this.connected) return serve();
    const calls = named.map(([type, name], at) => stage.begin(instance, type, name, lines[at]));
    const reply = await serve();
    if (request.name === 'flush' && !stage.isChecking) await sleep(this.clock, uploadMs);
    for (const call of calls) stage.reach(instance, call, 'after');
    await instance.travel();
    return reply;
  }
}

/** The calls in a request. The store's housekeeping has none, such as a read of only the revision. */
function namesOf({ name, input }: BackendRequest): [CallType, name: string, operation: string][] {
  if (name === 'flush' || name === 'transact') return [['write', `store: ${name}`, name]];
  if (name === 'range') {
    const { rangeEnd, keysOnly } = input as RangeRequest;
    return rangeEnd.length === 0 || keysOnly ? [] : [['read', 'store: range', name]];
  }
  if (name !== 'native') return [];
  const [kind] = input;
  if (kind === messageKinds.channelSend) return [['write', 'store: channel', 'channel']];
  if (kind !== messageKinds.commands && kind !== messageKinds.queries) return [];
  const type = kind === messageKinds.commands ? 'write' : 'read';
  return callsOf(input).map((call) => [type, nameOf(call), call[0]]);
}

function nameOf([operation, args]: WireCall): string {
  const { queue, step } = Object(args) as { queue?: unknown; step?: { name?: string } };
  if (operation === 'write') return `store: ${callOfWrite(Object(args))}`;
  if (typeof queue !== 'string') return `store: ${operation}`;
  return `queue ${nameOfWire(queue)}: ${operation}${step?.name ? ` "${step.name}"` : ''}`;
}

/** Several of the application's calls share this operation. */
function callOfWrite({ changes, unchanged, counters }: Parameters<typeof write.run>[1]): string {
  const { puts = [], deletes = [], pushes = [] } = changes ?? {};
  const key = puts[0] ?? '';
  if (key.startsWith(`${ownPrefix}once/`)) return 'once';
  if (key.startsWith(`${ownPrefix}schedule`)) return 'schedule';
  if ((unchanged ?? counters) !== undefined) return 'transaction';
  if (pushes.length > 0) return 'pushMany';
  return puts.length > 0 ? 'put' : deletes.length > 0 ? 'delete' : 'write';
}
