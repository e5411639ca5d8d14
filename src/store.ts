/**
 * `quorate/store`: shared state for the instances of a service. One interface covers three
 * backends: an embedded member, any etcd v3 cluster, and memory for tests.
 */

import { type NamesOf, readOptions, wrongValue } from './base/known-options.ts';
import { has } from './base/prototypes.ts';
import { version } from './base/version.ts';
import type { Client } from './client/client.ts';
import { hasCluster } from './cluster/has-cluster.ts';
import {
  type OperatedServers,
  type Operator,
  operateMembers,
  operateServers,
} from './operator/operator.ts';
import { nodeRandom } from './platform/crypto/node-random.ts';
import { sha256Hex } from './platform/crypto/text-hash.ts';
import { sessionFile } from './platform/files/session-file.ts';
import { NodeHttp } from './platform/http/node-http.ts';
import { jsonLogger } from './platform/logging/json-logger.ts';
import { NodeClock } from './platform/node-clock.ts';
import { NodeCompression } from './platform/node-compression.ts';
import { AsyncLocalStorage, bindContext } from './platform/process/async-context.ts';
import { runCommand } from './platform/process/child-command.ts';
import { afterRealMs, nextTurn } from './platform/process/next-turn.ts';
import { heapLimitBytes, hostName, isUnderPm2 } from './platform/process/process-info.ts';
import { checkEnforceable } from './platform/tls/tls-options.ts';
import { credentialNames, userNames } from './ports/access-fields.ts';
import { type WithAnyLogger, withAdaptedLogger } from './ports/application-logger.ts';
import type { Logger } from './ports/logger.ts';
import type { Backend } from './store/backends/backend.ts';
import {
  type ClusterStoreOptions,
  type OpenStoreOptions,
  openStoreOptionNames,
  type SharedStoreOptions,
  withClusterDefaults,
} from './store/backends/embedded/open-options.ts';
import { type StoreOptions, storeOptionNames } from './store/backends/store-options.ts';
import {
  type ConnectMembersOptions,
  type ConnectStoreOptions,
  connectMembersOn,
  connectStoreOn,
  readConnectOptions,
} from './store/connect.ts';
import type { Held } from './store/locks/lock.ts';
import { processHeap } from './store/machines/memory-warning.ts';
import { MemoryStore, type MemoryStoreOptions } from './store/memory.ts';
import { acrossCopies } from './store/runtime/across-copies.ts';
import { handlerContext } from './store/runtime/handler-context.ts';
import { pendingBytesDefault } from './store/runtime/pending-bytes.ts';
import type { Store } from './store/store.ts';
import { storeOn } from './store/store-on.ts';
import { idHash } from './store/writes/derived-ids.ts';

export {
  type EventRequest,
  type EventResponse,
  eventStream,
} from './adapters/event-stream/event-stream.ts';
export { type ErrorCode, QuorateError } from './base/errors.ts';
export type { ClusterOptions } from './cluster/options.ts';
export type { SpaceUsage } from './kv/space/usage.ts';
export type {
  StateCell,
  StateList,
  StateMap,
  StateOrderedMap,
  StateSet,
} from './machine/collections.ts';
export { cell, list, map, orderedMap, set } from './machine/parts.ts';
export { Refusal } from './machine/refusal.ts';
export type { StandardSchema } from './machine/standard-schema.ts';
export type { ManagedStatus, ReplicaProcess } from './member/cluster/manager.ts';
export type { ClusterHealth } from './operator/health.ts';
export type { OperatedMember, Operation } from './operator/operation.ts';
export type { OperatedServers, Operator } from './operator/operator.ts';
export type {
  Bucket,
  BucketListOptions,
  BucketRequestOptions,
} from './ports/application-bucket.ts';
export type { TextLogger, WithAnyLogger } from './ports/application-logger.ts';
export type { BucketCredentials, BucketObject, BucketOptions } from './ports/bucket.ts';
export type { ItemState } from './primitives/queue/lifecycle.ts';
export type { SendOutcome } from './primitives/workflow/send-or-start.ts';
export type { StoreMember } from './store/backends/backend.ts';
export type {
  ClusterStoreOptions,
  OpenStoreOptions,
  SharedStoreOptions,
} from './store/backends/embedded/open-options.ts';
export type { Key } from './store/backends/key-layout.ts';
export type { StoreOptions } from './store/backends/store-options.ts';
export type {
  Channel,
  ChannelMessage,
  ChannelSubscribeOptions,
  ChannelSubscription,
} from './store/channels/channel.ts';
export type { ConnectMembersOptions, ConnectStoreOptions } from './store/connect.ts';
export type { Counter } from './store/counters/counter.ts';
export type { LimitAnswer, LimitOptions, QuotaOptions } from './store/counters/limit.ts';
export type { ErrorDetails } from './store/items/error-details.ts';
export {
  type ItemRun,
  type Jsonified,
  type Output,
  PermanentError,
  type StepResult,
  type StepRun,
} from './store/items/item-run.ts';
export type {
  PushOptions,
  QueueOptions,
  RetryOptions,
  SendOptions,
  TenantLimits,
} from './store/items/options.ts';
export type { CompareAndSet } from './store/keys/compare-and-set.ts';
export type {
  Change,
  EntriesOptions,
  Entry,
  Keyspace,
  WatchOptions,
} from './store/keys/keyspace.ts';
export type { Setting, SettingOptions } from './store/keys/setting.ts';
export type { Transaction } from './store/keys/transaction.ts';
export type { Cache, CacheOptions, GetOrSetOptions, Invalidation } from './store/local/cache.ts';
export type { Limiter, LimiterOptions, LimiterTuning, TakeOptions } from './store/local/limiter.ts';
export type { LockHandle, LockHandleOptions } from './store/locks/handle.ts';
export type { Held, LockOptions, SemaphoreOptions } from './store/locks/lock.ts';
export type { HeldLocks } from './store/locks/lock-set.ts';
export type { OnceOptions, Run } from './store/locks/once.ts';
export type { StoreCommandContext } from './store/machines/context.ts';
export { machine } from './store/machines/define.ts';
export type {
  LiveCalls,
  LiveOptions,
  StoreCommandOptions,
  StoreMachine,
  StoreQueryOptions,
} from './store/machines/store-machine.ts';
export type { MemoryStore, MemoryStoreOptions } from './store/memory.ts';
export type { Outbox, OutboxOptions, OutboxRowOptions } from './store/outbox/outbox.ts';
export type {
  OutboxQuery,
  OutboxRow,
  OutboxStatements,
  StoredOutboxRow,
} from './store/outbox/table.ts';
export type {
  OutputChunk,
  OutputEvent,
  OutputOptions,
  OutputReader,
  OutputSoFar,
  OutputState,
} from './store/output/types.ts';
export type { BatchItem, BatchRun, BatchWorkOptions } from './store/queues/batch-options.ts';
export type { LiveConcurrency } from './store/queues/concurrency.ts';
export type { FailedItem, ItemInfo, QueueInfo, StepInfo } from './store/queues/item-info.ts';
export type { ListedItem, ListOptions } from './store/queues/listing.ts';
export type { PurgeOptions } from './store/queues/purge.ts';
export type { Queue } from './store/queues/queue.ts';
export type { RescheduleOptions } from './store/queues/reschedule.ts';
export type { SendOrStartOptions } from './store/queues/send-or-start.ts';
export type {
  PauseTenantOptions,
  Tenant,
  TenantInfo,
  TenantOverrides,
} from './store/queues/tenant.ts';
export type { AttemptInfo, HookRun, QueueWorkOptions } from './store/queues/work-options.ts';
export type {
  AnyEvents,
  RaceOutcome,
  Workflow,
  WorkflowOptions,
  WorkflowRun,
} from './store/queues/workflow.ts';
export type { StoreHealth } from './store/runtime/health.ts';
export type { CallOptions, Fence, WriteOptions } from './store/runtime/options.ts';
export type { Retention } from './store/runtime/retention.ts';
export type { Job, RunRecord } from './store/schedules/jobs.ts';
export type { ScheduledRun, ScheduleOptions } from './store/schedules/options.ts';
export type { Schedule } from './store/schedules/schedule.ts';
export type {
  SharedCache,
  SharedCacheEntry,
  SharedCacheLoadOptions,
  SharedCacheOptions,
  SharedCacheSetOptions,
} from './store/shared-cache/shared-cache.ts';
export type { Store } from './store/store.ts';
export type {
  ListSchedulesOptions,
  PutScheduleOptions,
  ScheduledItemOptions,
  StoredSchedule,
} from './store/stored-schedules/options.ts';
export type { Schedules } from './store/stored-schedules/schedules.ts';
export type {
  Message,
  SubscribeOptions,
  Subscription,
  Topic,
  TopicOptions,
} from './store/topics/topic.ts';
export {
  bytes,
  type Format,
  type FormatLike,
  type Json,
  json,
  text,
} from './store/values/formats.ts';
export type { MapOptions } from './store/workflows/map.ts';
export type { RaceLoser, RaceLosses } from './store/workflows/race-losses.ts';
export type { StepOptions } from './store/workflows/step-policy.ts';
export type { ItemOptions } from './store/writes/item-options.ts';
export type { PutOptions } from './store/writes/put-options.ts';
export type { KeyRange } from './store/writes/ranges.ts';
export type { EventOptions, LifetimeOptions, Writes } from './store/writes/write-buffer.ts';

// These assignments must stay in this module: with `sideEffects: false`, bundlers drop a module
// that is imported only for its effects.
handlerContext.install({
  // Another version's contexts may have another shape.
  storage: acrossCopies(`handlerContext@${version}`, () => new AsyncLocalStorage()),
  bind: bindContext,
});
idHash.sha256Hex = sha256Hex;
processHeap.bytesMax = heapLimitBytes();
pendingBytesDefault.max = Math.floor(heapLimitBytes() * 0.9);

/**
 * Opens an embedded store: this process becomes a cluster member and keeps a replica on its disk.
 * No separate server is needed. A cluster of three tolerates the loss of one member.
 *
 * @param options the options of `openMember()` plus the store options
 * @throws QuorateError `insecure-listener` if other machines could connect without a secret or TLS,
 *   `aborted` if the signal fires, and the errors of `openMember()`
 *
 * @example
 * ```ts
 * import { openStore } from 'quorate/store';
 *
 * const store = await openStore({ name: 'a', dataDir: './a' });
 * await store.put('greeting', 'hello');
 * console.log(await store.get('greeting'));
 * await store.close();
 * ```
 */
export async function openStore(
  stated: WithAnyLogger<OpenStoreOptions | SharedStoreOptions | ClusterStoreOptions>,
): Promise<Store> {
  // Loaded on demand: programs that only connect do not need the member's code.
  const { readMemberOptions } = await import('./member/check-options.ts');
  const { readCluster } = await import('./cluster/options.ts');
  const names = { ...openStoreOptionNames, cluster: readCluster };
  const given = withClusterDefaults(
    readMemberOptions(withAdaptedLogger<Partial<OpenStoreOptions>>(stated), names),
  );
  // Under PM2, wait for the directory lock: `pm2 reload` starts the new process before stopping the
  // old.
  const waits = given.directoryWaitMs === undefined && isUnderPm2();
  // The cast is safe: if `name` is missing and `share` is off, opening the member rejects that.
  const options = (waits ? { ...given, directoryWaitMs: 60_000 } : given) as OpenStoreOptions;
  return openDirectory(options).catch(async (error: unknown) => {
    const { dataDir } = options;
    if (dataDir === undefined) throw error;
    const { reopenOnFullDisk } = await import('./store/backends/embedded/open-on-full-disk.ts');
    const disk = async () => (await import('./platform/node-ports.ts')).nodePorts({ dataDir }).disk;
    return reopenOnFullDisk(error, { dataDir, disk }, () => openDirectory(options));
  });
}

async function openDirectory(options: OpenStoreOptions): Promise<Store> {
  const isManaged = hasCluster(options);
  if (options.share) return openShared(options, isManaged);
  const name = isManaged ? instanceName(options.name) : options.name;
  const store = await storeOn(await openEmbedded(options), { ...options, name });
  // End the session of this directory's previous process. A client has no directory of its own.
  if (!isManaged || options.cluster.role !== 'client')
    await store.replacePredecessor(sessionFile(options.dataDir));
  return store;
}

/**
 * Adds a random suffix, because replicas with the same configuration have the same name, or none.
 */
function instanceName(name: string | undefined): string {
  return `${name ?? hostName()}-${nodeRandom().uint32().toString(16).padStart(8, '0')}`;
}

async function openEmbedded(options: OpenStoreOptions, hasHeir?: () => boolean): Promise<Backend> {
  const { dataDir, logger, thread = false } = options;
  if (thread) {
    const { startStoreThread } = await import('./platform/process/store-thread.ts');
    const { openThreadedBackend } = await import('./store/backends/thread/thread-backend.ts');
    return openThreadedBackend(portsWith(logger), options, startStoreThread, hasHeir);
  }
  const { openBackend } = await import('./store/backends/embedded/open-backend.ts');
  const { nodePorts } = await import('./platform/node-ports.ts');
  const ports = nodePorts(logger === undefined ? { dataDir } : { dataDir, logger });
  return openBackend(ports, { ...options, thread });
}

async function openShared(options: OpenStoreOptions, needsLastClose: boolean): Promise<Store> {
  const { dataDir, name, logger, signal, directoryWaitMs } = options;
  if (typeof dataDir !== 'string') throw wrongValue('dataDir', dataDir, 'a path');
  if (name !== undefined && (typeof name !== 'string' || name === ''))
    throw wrongValue('name', name, 'a string that is not empty');
  const { serveConsoles } = await import('./console/console-host.ts');
  const { NodeSharedDirectory } = await import('./platform/files/node-shared-directory.ts');
  const { readConsolePage: readPage } = await import('./platform/http/console-page.ts');
  const { openSharedBackend } = await import('./store/backends/share/shared-backend.ts');
  const ports = portsWith(logger);
  const directory = new NodeSharedDirectory(dataDir);
  const instance = instanceName(name);
  const backend = await openSharedBackend({
    ...{ ports, directory, name, signal, directoryWaitMs, needsLastClose },
    serveConsoles: (channel, own) => serveConsoles(channel, own, { instance, readPage }),
    check: async (served) => {
      if (!hasCluster(options)) return;
      const { checkVisitor } = await import('./cluster/startup/visitor-check.ts');
      const { nodePorts } = await import('./platform/node-ports.ts');
      await checkVisitor(nodePorts({ dataDir, logger: ports.logger }), options, served);
    },
    path: directory.dataDir,
    open: (own, hasHeir) =>
      openEmbedded({ ...options, ...own, dataDir: directory.dataDir }, hasHeir),
  });
  const store = await storeOn(backend, { ...options, name: instance });
  // Only record this store's session: the process that owns the directory ends those of exited
  // ones.
  await store.replacePredecessor({
    read: () => undefined,
    write: (lease) => directory.recordSession(lease),
  });
  return store;
}

/**
 * Creates a client of a remote store: an etcd v3 cluster (including `quorate serve`), or instances
 * that called {@link openStore}. It connects on the first request and fails over between endpoints.
 * The process stores no data and does not vote, so it can start and stop freely under any name.
 *
 * @throws QuorateError `invalid-config`, or `insecure-listener` for an etcd endpoint on another
 *   machine without TLS or `allowInsecure`
 *
 * @example
 * ```ts
 * import { connectStore } from 'quorate/store';
 *
 * const store = connectStore({ endpoints: ['http://127.0.0.1:2379'] });
 * await store.put('greeting', 'hello');
 * await store.close();
 * ```
 */
export function connectStore(
  given: WithAnyLogger<ConnectStoreOptions | ConnectMembersOptions>,
): Store {
  const options = readConnectOptions(
    withAdaptedLogger<ConnectStoreOptions | ConnectMembersOptions>(given),
  );
  if (has(options, 'tls') && options.tls) checkEnforceable(options.tls);
  const ports = portsWith(options.logger);
  const named = { name: hostName(), ...options };
  return has(named, 'client') ? connectMembersOn(ports, named) : connectStoreOn(ports, named);
}

function portsWith(logger: Logger = jsonLogger({ level: 'warn' })) {
  const [clock, http, compression] = [new NodeClock(), new NodeHttp(), new NodeCompression()];
  return { clock, random: nodeRandom(), http, compression, logger };
}

const operatorOptionNames: NamesOf<OperatedServers & OperatedEmbedded> = {
  allowInsecure: 'boolean',
  ...storeOptionNames,
  endpoints: 'list',
  tls: credentialNames,
  user: userNames,
  client: 'object',
};

/** Options of `connectOperator()` for embedded members. */
export interface OperatedEmbedded extends StoreOptions {
  /**
   * A client from `connect()` of `quorate/client`, configured with the members' secret. It is
   * closed with the operator.
   */
  readonly client: Client;
}

/**
 * Creates an administration client that reports member status, changes membership and accesses
 * keys. `quorate status` and `quorate members` are built on it.
 *
 * @throws QuorateError `invalid-config`
 *
 * @example
 * ```ts
 * import { connectOperator } from 'quorate/store';
 *
 * const operator = connectOperator({ endpoints: ['http://127.0.0.1:2379'] });
 * for (const { name, leader } of await operator.members()) console.log(name, leader);
 * await operator.close();
 * ```
 */
export function connectOperator(
  given: WithAnyLogger<(OperatedServers | OperatedEmbedded) & { readonly logger?: Logger }>,
): Operator {
  let options = withAdaptedLogger<
    (OperatedServers | OperatedEmbedded) & { readonly logger?: Logger }
  >(given);
  options = readOptions(options, { ...operatorOptionNames, logger: 'logger' });
  const ports = portsWith(options.logger);
  if (has(options, 'tls') && options.tls) checkEnforceable(options.tls);
  const known = { ...options, instance: hostName() };
  return has(known, 'client')
    ? operateMembers(ports, known.client, known)
    : operateServers(ports, known);
}

/**
 * Runs a child process under a held lock, with inherited stdio. The child gets the fencing token in
 * `QUORATE_FENCING_TOKEN`, and receives SIGTERM before the lock is lost.
 *
 * @returns its exit code
 * @throws QuorateError `file-not-found`, `permission-denied`
 */
export function runHolding(
  { signal, fencingToken }: Held,
  program: string,
  args: readonly string[] = [],
): Promise<number> {
  const env = { QUORATE_FENCING_TOKEN: String(fencingToken) };
  return runCommand({ program, args, env, signal });
}

/**
 * Creates an in-memory store for tests, with the same semantics, no latency and a virtual clock.
 *
 * @example
 * ```ts
 * import { memoryStore } from 'quorate/store';
 *
 * const store = memoryStore({ startAt: new Date('2027-01-01T00:00:00Z') });
 * const other = store.another(); // as another instance of the service
 * await store.put('code', '1234', { ttlMs: 60_000 });
 * await store.advance(61_000);
 * console.log(await other.get('code')); // undefined
 * ```
 */
export function memoryStore(given: WithAnyLogger<MemoryStoreOptions> = {}): MemoryStore {
  const options = withAdaptedLogger<MemoryStoreOptions>(given);
  return MemoryStore.open(options, { nextTurn, afterRealMs }, async () => {
    const { NodeCrypto } = await import('./platform/crypto/node-crypto.ts');
    return new NodeCrypto().createSha256();
  });
}
