/** `queue.tenant()`: one tenant's limits, pause and items. */
import { checkNumber, countOfWire, wireDuration } from '../../base/check-number.ts';
import { readOptions } from '../../base/known-options.ts';
import { ordinary } from '../../base/prototypes.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import type { ItemState } from '../../primitives/queue/lifecycle.ts';
import {
  type DescribedTenant,
  getTenant,
  pauseTenant,
  purgeTenant,
  resumeTenant,
  setTenant,
  type TenantPurged,
  type TenantRef,
} from '../../primitives/queue/tenant-rules.ts';
import type { Limits } from '../../primitives/queue/tenant-state.ts';
import type { Rule } from '../../primitives/view.ts';
import { withOutcome } from '../backends/calls/failures.ts';
import { nameOfWire, wireName } from '../backends/key-layout.ts';
import { idText, type TenantLimits, tenantLimitNames, tenantLimitsOf } from '../items/options.ts';
import type { QueueContext } from '../items/queue-context.ts';
import {
  type CallOptions,
  callOptionNames,
  fenceOf,
  type WriteOptions,
  writeOptionNames,
} from '../runtime/options.ts';
import { type ListedItem, type ListOptions, listOf } from './listing.ts';
import type { StoredSettings } from './stored-settings.ts';

/** Changes to a tenant's limits. `null` restores the queue's default, and a limit that is left out stays. */
export type TenantOverrides = { readonly [Name in keyof TenantLimits]?: TenantLimits[Name] | null };

/** Options of a tenant's `pause()`. */
export interface PauseTenantOptions extends WriteOptions {
  /** Ends the pause after this time. It never shortens another pause. Default: until `resume()`. */
  readonly forMs?: number;
}

/** The state of a tenant in one queue. */
export interface TenantInfo {
  readonly name: string;
  /** Its unfinished items: waiting, delayed, running or sleeping. */
  readonly size: number;
  /** Its retained items by state. */
  readonly counts: Readonly<Record<ItemState, number>>;
  /** The limits that apply: its overrides, or else the queue's defaults. */
  readonly limits: TenantLimits;
  readonly overrides: TenantLimits;
  readonly paused: boolean;
  /** Why none of its items may start now. Undefined if one may. */
  readonly heldBy: 'pause' | 'concurrency' | 'rateLimit' | undefined;
  /** When a timed pause ends, or the rate admits the next start. */
  readonly heldUntil: Date | undefined;
}

/** One tenant of a queue. It need not have any items. Every call can throw `native-store-required`. */
export class Tenant<Value> {
  /** The name given to `queue.tenant()`. */
  readonly name: string;
  readonly #context: QueueContext<Value>;
  readonly #settings: StoredSettings;
  readonly #tenant: ByteString;

  /** Use `Queue.tenant`. @internal */
  constructor(context: QueueContext<Value>, settings: StoredSettings, name: string) {
    this.name = idText(name);
    this.#tenant = wireName(this.name);
    this.#context = context;
    this.#settings = settings;
  }

  /** Its limits, its counts, and whether it is held. */
  async get(options: CallOptions = {}): Promise<TenantInfo> {
    options = readOptions(options, callOptionNames);
    const { core, queue } = this.#context;
    const reply = await core.executor.run(getTenant, { queue, tenant: this.#tenant }, options);
    return tenantInfo(reply.value, core.clock.wallMs() - reply.nowMs);
  }

  /** The number of its retained items in each state. */
  async counts(options: CallOptions = {}): Promise<TenantInfo['counts']> {
    return (await this.get(options)).counts;
  }

  /** Its items that are in a state, as {@link Queue.list} returns them. */
  list(state: ItemState, options: ListOptions = {}): AsyncGenerator<ListedItem<Value>, void> {
    return listOf(this.#context, state, options, this.#tenant);
  }

  /** Overrides limits of the queue's `tenants`, from the next start or push on. @throws QuorateError `invalid-config` */
  async set(overrides: TenantOverrides, options: WriteOptions = {}): Promise<void> {
    if (this.#context.core.guard.isInCommand) return this.#context.core.guard.dropCall();
    options = readOptions(options, writeOptionNames);
    const given = tenantLimitsOf(readOptions(overrides, tenantLimitNames) as TenantLimits);
    const limits = Object.fromEntries(
      Object.entries(given).map(([name, limit]) => [
        name,
        overrides[name as keyof TenantLimits] === null ? null : limit,
      ]),
    );
    await this.#write(setTenant, { limits }, options);
  }

  /** Stops all instances from starting its items. Running items finish, and pushes are still accepted. */
  async pause(options: PauseTenantOptions = {}): Promise<void> {
    if (this.#context.core.guard.isInCommand) return this.#context.core.guard.dropCall();
    options = readOptions(options, { ...writeOptionNames, forMs: 'number' });
    checkNumber('forMs', options.forMs);
    const { forMs = Infinity } = options;
    const args = { forMs: forMs === Infinity ? undefined : wireDuration(forMs) };
    await this.#write(pauseTenant, args, options);
  }

  /** Ends its pause, also a timed one. */
  async resume(options: WriteOptions = {}): Promise<void> {
    if (this.#context.core.guard.isInCommand) return this.#context.core.guard.dropCall();
    await this.#write(resumeTenant, {}, readOptions(options, writeOptionNames));
  }

  /**
   * Cancels the items that are unfinished when the call starts, also running ones, a few at a time. Its
   * overrides and pause stay. `timeoutMs` applies to each request.
   * @returns how many it has cancelled
   */
  async purge(options: WriteOptions = {}): Promise<number> {
    if (this.#context.core.guard.isInCommand) return this.#context.core.guard.dropCall();
    options = readOptions(options, writeOptionNames);
    let cancelled = 0;
    let from: TenantPurged['from'];
    try {
      do {
        const page: TenantPurged = await this.#write(purgeTenant, { from }, options);
        cancelled += page.count;
        from = page.from;
      } while (from !== undefined);
      return cancelled;
    } catch (error) {
      throw cancelled > 0 ? withOutcome(error, true) : error;
    }
  }

  /** Like a push, it waits for the queue's options, so that it overtakes no push. */
  #write<Args extends TenantRef, Result>(
    rule: Rule<Args, Result>,
    own: Omit<Args, keyof TenantRef>,
    options: WriteOptions,
  ): Promise<Result> {
    const { core, queue } = this.#context;
    const args = { ...own, queue, tenant: this.#tenant, holding: fenceOf(options.holding) } as Args;
    return new Promise((resolve, reject) => {
      const proceed = (): void =>
        resolve(core.executor.run(rule, args, options).then(({ value }) => value));
      this.#settings.before({ proceed, reject }, options, { rule, args, blobs: [] });
    });
  }
}

/** @param offsetMs from cluster time to this process's clock */
export function tenantInfo(tenant: DescribedTenant, offsetMs: number): TenantInfo {
  const { name, size, counts, limits, overrides = {}, isPaused, hold, heldUntilMs } = tenant;
  return {
    name: nameOfWire(name),
    size,
    counts: ordinary(counts),
    limits: limitsOfWire(limits),
    overrides: limitsOfWire(overrides),
    paused: isPaused,
    heldBy: hold,
    heldUntil: heldUntilMs === undefined ? undefined : new Date(heldUntilMs + offsetMs),
  };
}

function limitsOfWire({ rateLimit, concurrency, sizeMax }: Limits): TenantLimits {
  return {
    ...(rateLimit && { rateLimit: { ...rateLimit, points: countOfWire(rateLimit.points) } }),
    ...(concurrency !== undefined && { concurrency: countOfWire(concurrency) }),
    ...(sizeMax !== undefined && { sizeMax: countOfWire(sizeMax) }),
  };
}
