/** The operator API: cluster status and membership changes, for servers and embedded members. */

import { readOptions } from '../base/known-options.ts';
import type { Client } from '../client/client.ts';
import { parseClientUrls, refusePlain } from '../etcd/urls.ts';
import type { SpaceUsage } from '../kv/space/usage.ts';
import type { Logger } from '../ports/logger.ts';
import type { Random } from '../ports/random.ts';
import type { Credentials } from '../ports/streams.ts';
import type { Backend } from '../store/backends/backend.ts';
import { EtcdBackend } from '../store/backends/etcd/etcd-backend.ts';
import type { EtcdPorts } from '../store/backends/etcd/etcd-connections.ts';
import { RemoteBackend } from '../store/backends/remote-backend.ts';
import type { StoreOptions } from '../store/backends/store-options.ts';
import { spaceUsage } from '../store/runtime/space-usage.ts';
import { Store } from '../store/store.ts';
import { EtcdOperation } from './etcd-operation.ts';
import { type ClusterHealth, checkHealth } from './health.ts';
import type { Operation } from './operation.ts';
import { RemoteOperation } from './remote-operation.ts';

/** The administration API of a cluster. Created by `connectOperator()`. */
export interface Operator extends Omit<Operation, 'close' | 'transact' | 'managed'> {
  /** Checks whether the cluster accepts writes, without changing any key. */
  health(): Promise<ClusterHealth>;
  /** Which prefixes, queues and topics use the most space. Undefined on plain etcd. */
  space(): Promise<SpaceUsage | undefined>;
  /** The cluster's store. Embedded members have one only if they were opened with `openStore()`. */
  readonly store: Store;
  close(): Promise<void>;
}

/** Options of `connectOperator()` for a cluster of servers. */
export interface OperatedServers extends StoreOptions {
  /** Client URLs of any members: `https://HOST:PORT` or `http://HOST:PORT`. */
  readonly endpoints: readonly string[];
  /**
   * CA certificates, client certificate and key, as PEM strings. Default: the system's CAs and no
   * client certificate.
   */
  readonly tls?: Credentials;
  readonly user?: { readonly name: string; readonly password: string };
  /** Allows sending the password to an `http://` endpoint on another machine. Default false. */
  readonly allowInsecure?: boolean;
}

type OperatorPorts = EtcdPorts & { readonly random: Random; readonly logger: Logger };

/** @throws QuorateError `invalid-config` */
export function operateServers(
  ports: OperatorPorts,
  options: OperatedServers & { readonly instance: string },
): Operator {
  const { endpoints: urls, tls: credentials = {}, user } = options;
  const endpoints = parseClientUrls(urls, 'endpoints');
  if (user !== undefined && options.allowInsecure !== true) endpoints.forEach(refusePlain);
  const target = { endpoints, tls: { credentials, protocols: ['h2'] }, user };
  return operator(new EtcdOperation(ports, target), new EtcdBackend(ports, target), options);
}

/** @param client a client of the embedded members; it is closed with the operator */
export function operateMembers(
  ports: Pick<OperatorPorts, 'clock' | 'random' | 'logger'>,
  client: Client,
  options: StoreOptions & { readonly instance: string },
): Operator {
  const backend = new RemoteBackend({ ...ports, client });
  // A short timeout does not apply to cluster requests, because members first probe their peers.
  const timeoutMs = Math.max(options.timeoutMs ?? 0, client.requests.defaultTimeoutMs);
  return operator(new RemoteOperation(backend, timeoutMs), backend, options);
}

function operator(
  operation: Operation,
  backend: Backend,
  options: StoreOptions & { readonly instance: string },
): Operator {
  const { timeoutMs = 5000 } = options;
  const store = new Store(backend, options);
  return {
    store,
    members: () => operation.members(),
    async health() {
      const [members, cluster] = await Promise.all([operation.members(), operation.managed?.()]);
      const health = await checkHealth(members, (probe) => operation.transact(probe, timeoutMs));
      if (cluster === undefined) return health;
      const problems = [
        ...health.problems,
        ...(cluster.backupProblem ? [cluster.backupProblem] : []),
      ];
      return { ...health, healthy: problems.length === 0, problems, cluster };
    },
    space: () => spaceUsage(backend, { timeoutMs, signal: new AbortController().signal }),
    add: async (address, options = { learner: false }) =>
      operation.add(address, readOptions(options, { learner: 'boolean' })),
    remove: async (member, options = {}) =>
      operation.remove(member, readOptions(options, { force: 'boolean' })),
    promote: (member) => operation.promote(member),
    finalizeRelease: () => operation.finalizeRelease(),
    async close() {
      operation.close();
      await store.close();
    },
  };
}
