/** Opens the key-value service on a member: its Raft group, state machine and API components. */

import { QuorateError } from '../base/errors.ts';
import { withoutAdditions } from '../base/prototypes.ts';
import { SYSTEM_GROUP } from '../engine/ids.ts';
import { anchorPath, ClockAnchor, storeGroup } from '../member/backup/clock-anchor.ts';
import type { Member } from '../member/member.ts';
import type { Bcrypt } from '../ports/bcrypt.ts';
import type { Clock } from '../ports/clock.ts';
import type { Logger } from '../ports/logger.ts';
import type { Ports } from '../ports/ports.ts';
import { settled } from '../ports/settled.ts';
import { sleep } from '../ports/sleep.ts';
import type { OrderedStore } from '../ports/store.ts';
import { LayeredStore } from '../storage/layered-store.ts';
import { MemoryOrderedStore } from '../storage/memory-ordered-store.ts';
import { openOrRenew } from '../storage/open-or-renew.ts';
import type { Kv } from './api.ts';
import { AuthService } from './auth-service.ts';
import { ClusterService } from './cluster-service.ts';
import { Elections } from './elections.ts';
import { type AutoCompaction, Housekeeping } from './housekeeping.ts';
import { Keys } from './keys.ts';
import { LeaseService } from './lease-service.ts';
import { Logins, type TokenOptions } from './logins.ts';
import { LongLivedCallers } from './long-lived-callers.ts';
import { KvMachine } from './machine.ts';
import { Maintenance } from './maintenance.ts';
import { Proposer } from './proposer.ts';
import { kvService } from './service.ts';
import { StoreUpkeep } from './space/store-upkeep.ts';
import { StoreRouter } from './store/store-router.ts';
import { WatchHub } from './watch/watch-hub.ts';

/** Options of `openKv`. All members of a cluster should use the same settings. */
export interface KvOptions {
  readonly member: Member;
  readonly ports: Pick<Ports, 'clock' | 'random' | 'crypto' | 'stores' | 'disk'>;
  readonly logger: Logger;
  /** The member's election timeout: its `tickMs` times `electionTicks`. */
  readonly electionTimeoutMs: number;
  /** The Raft group's name, so that one cluster can host several services. Default `kv`. */
  readonly groupName?: string | undefined;
  /** Whether the state is stored in the member's directory or in memory. Default disk. */
  readonly store?: 'memory' | 'disk' | undefined;
  /**
   * A machine from {@link openKvMachine}, for callers that must subscribe before it applies
   * entries.
   */
  readonly machine?: KvMachine | undefined;
  /** This member's advertised URLs, for member lists. */
  readonly clientUrls?: readonly string[] | undefined;
  readonly peerUrls?: readonly string[] | undefined;
  /** The maximum size of a request, as encoded in the log. Default 1.5 MiB. */
  readonly requestBytesMax?: number | undefined;
  /** The same for native store commands. Default `requestBytesMax`. */
  readonly storeRequestBytesMax?: number | undefined;
  /** The maximum number of learners awaiting promotion. Default 1. */
  readonly learnersMax?: number | undefined;
  /**
   * Rejects membership changes that would put the quorum at risk because too many members are
   * offline or only just reconnected: etcd's `strict-reconfig-check`. Default false.
   */
  readonly strictReconfiguration?: boolean | undefined;
  readonly transactionOperationsMax?: number | undefined;
  /** The size above which puts are rejected. 0 means 2 GiB; a negative value means no quota. */
  readonly quotaBytes?: number | undefined;
  readonly autoCompaction?: AutoCompaction | undefined;
  /**
   * Manages space without an operator: compacts history ahead of its retention from 80 % of the quota on,
   * times that retention across restarts, and clears the alarms of departed members. Default false.
   */
  readonly compactEarly?: boolean | undefined;
  /** An application embeds the store and cannot log in, so access control must stay off. Default false. */
  readonly isEmbedded?: boolean | undefined;
  readonly token?: TokenOptions | undefined;
  /** Verifies passwords imported from etcd. Without it, those users need new passwords. */
  readonly bcrypt?: Bcrypt | undefined;
  readonly watchProgressIntervalMs?: number | undefined;
  /** How long to wait for the group to open. Default 60,000. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

const QUOTA_BYTES = 2 ** 31;
const REQUEST_BYTES_MAX = 1_572_864;
const PROGRESS_INTERVAL_MS = 600_000;
const OPENING_MS = 60_000;

/**
 * Opens the service and joins its group. The caller still owns the member, and closes it after the
 * service.
 *
 * @throws QuorateError `group-open`, `timeout`, `aborted`, `closing`, `disk-failed`,
 * `store-damaged`
 */
export async function openKv(options: KvOptions): Promise<Kv> {
  const { member, ports, logger, electionTimeoutMs } = options;
  const { clock, random, crypto } = ports;
  const machine = options.machine ?? (await openKvMachine(options));
  await recollected(member, clock, options.signal);
  const group = await member.group(options.groupName ?? 'kv', machine, {
    timeoutMs: options.timeoutMs ?? OPENING_MS,
    ...(options.signal === undefined ? {} : { signal: options.signal }),
  });
  const proposer = new Proposer({
    group,
    clock,
    electionTimeoutMs,
    requestBytesMax: options.requestBytesMax ?? REQUEST_BYTES_MAX,
  });
  const { clientUrls = [], peerUrls } = options;
  const logins = new Logins({ proposer, machine, clock, crypto, token: options.token ?? {} });
  const base = { member, proposer, machine, logins, clock, random, crypto, logger };
  const { learnersMax = 1, strictReconfiguration: strict } = options;
  const cluster = new ClusterService({ ...base, clientUrls, peerUrls, learnersMax, strict });
  try {
    await cluster.known({ signal: options.signal, timeoutMs: options.timeoutMs ?? OPENING_MS });
    checkRunning(member);
  } catch (error) {
    cluster.close();
    logins.close();
    proposer.close();
    throw error;
  }
  machine.model.memberId = () => cluster.memberId;
  const { mode, retention } = options.autoCompaction ?? { mode: 'periodic', retention: 0 };
  // The store's upkeep takes the periodic compaction over.
  const retentionMs = options.compactEarly === true && mode === 'periodic' ? retention : 0;
  const housekeeping = new Housekeeping({
    ...base,
    disk: ports.disk,
    memberId: () => cluster.memberId,
    quotaBytes: quotaOf(options.quotaBytes ?? 0),
    autoCompaction: { mode, retention: retentionMs > 0 ? 0 : retention },
    isEmbedded: options.compactEarly === true,
  });
  const progressIntervalMs = options.watchProgressIntervalMs ?? PROGRESS_INTERVAL_MS;
  const hub = new WatchHub({ source: watchSource(machine), clock, random, progressIntervalMs });
  const operationsMax = options.transactionOperationsMax ?? 128;
  const callers = new LongLivedCallers(machine.rules, logins);
  const leases = new LeaseService(base);
  const store: StoreRouter = new StoreRouter({
    ...base,
    anchor: openAnchor(options, group.name, cluster),
    housekeeping,
    warning: () => upkeep?.warning,
    requestBytesMax: options.storeRequestBytesMax ?? options.requestBytesMax ?? REQUEST_BYTES_MAX,
  });
  const { expiredReads } = store;
  const keys = new Keys({ ...base, callers, hub, housekeeping, operationsMax, expiredReads });
  const upkeep =
    options.compactEarly === true
      ? new StoreUpkeep({
          ...base,
          cluster,
          housekeeping,
          retentionMs,
          clusterTimeMs: () => store.nowMs,
          tick: () => store.tick(),
        })
      : undefined;
  const service = kvService({
    upkeep,
    ...base,
    cluster,
    housekeeping,
    callers,
    hub,
    keys,
    leases,
    store,
    elections: new Elections(keys, leases, callers),
    auth: new AuthService({ ...base, bcrypt: options.bcrypt, isEmbedded: options.isEmbedded }),
    maintenance: new Maintenance({ ...base, cluster, housekeeping }),
  });
  // The store closes whenever the member stops, and the service must not use it afterwards.
  member.addCleanup(() => service.close());
  return service;
}

function openAnchor(
  { member, ports, logger }: KvOptions,
  group: string,
  { clusterId, memberId }: ClusterService,
): ClockAnchor {
  const owner = `${clusterId}/${memberId}`;
  const anchor = new ClockAnchor({ ...ports, logger, path: anchorPath(group), owner });
  if (group === storeGroup) member.backups.anchor = anchor;
  return anchor;
}

/** Exposes the model's current revision and history to the watch hub. */
function watchSource(machine: KvMachine): ConstructorParameters<typeof WatchHub>[0]['source'] {
  return {
    get revision() {
      return machine.model.revision;
    },
    get isComplete() {
      return machine.isComplete;
    },
    get compactRevision() {
      return machine.model.compactRevision;
    },
    history: (request) => machine.model.history(request),
    check: (caller, range) => machine.rules.checkRange(caller, 'read', range),
  };
}

/**
 * Waits until a restarted member has replayed the system group's log. It can then find the group
 * without its peers, which may still be offline, and serve its local data.
 */
async function recollected(
  member: Member,
  clock: Clock,
  signal: AbortSignal | undefined,
): Promise<void> {
  let hasEnded = false;
  void member.closed.then(() => {
    hasEnded = true;
  });
  const isBehind = (): boolean => {
    const { applied, commit } = member.engine.replica(SYSTEM_GROUP)!.raft.status();
    return applied < commit;
  };
  while (isBehind() && !hasEnded && signal?.aborted !== true) {
    await sleep(clock, 1);
  }
}

/**
 * Opens a machine and its store for {@link openKv}. The member closes the store when it stops.
 * @throws QuorateError `disk-failed`, `store-damaged`
 */
export async function openKvMachine(
  options: Pick<
    KvOptions,
    'member' | 'ports' | 'logger' | 'store' | 'groupName' | 'transactionOperationsMax'
  >,
): Promise<KvMachine> {
  const { member } = options;
  checkRunning(member);
  const opening = openStore(options);
  // Registered first, so that a member that stops meanwhile waits for the store to open and close.
  member.addCleanup(() => opening.then(closeStore, () => {}));
  const store = await opening;
  checkRunning(member);
  const { transactionOperationsMax } = options;
  return withoutAdditions(
    () =>
      new KvMachine(new LayeredStore(store), {
        ...(transactionOperationsMax === undefined ? {} : { transactionOperationsMax }),
        kept: options.store !== 'memory',
      }),
  );
}

function checkRunning(member: Member): void {
  if (member.isClosing) throw new QuorateError('closing', 'this member has closed');
}

async function closeStore(store: OrderedStore): Promise<void> {
  await settled((done) => store.close(done));
}

async function openStore({
  store,
  ports,
  member,
  logger,
  groupName = 'kv',
}: Pick<KvOptions, 'store' | 'ports' | 'member' | 'logger' | 'groupName'>): Promise<OrderedStore> {
  if (store === 'memory') {
    return new MemoryOrderedStore((callback) => void ports.clock.after(0, callback));
  }
  const isAlone = (): boolean => member.members().length < 2;
  return openOrRenew(ports.stores, `store/${groupName}`, { isAlone, logger });
}

function quotaOf(quotaBytes: number): number {
  if (quotaBytes < 0) return Number.POSITIVE_INFINITY;
  return quotaBytes === 0 ? QUOTA_BYTES : quotaBytes;
}
