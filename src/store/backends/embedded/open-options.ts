/**
 * The options of an embedded store. This module must not import the member's code: with `thread`, that
 * would only lengthen the application's garbage collections.
 */

import type { NamesOf } from '../../../base/known-options.ts';
import { hasCluster } from '../../../cluster/has-cluster.ts';
import type { ClusterOptions } from '../../../cluster/options.ts';
import { type MemberOptions, memberOptionNames } from '../../../member/options.ts';
import { type StoreOptions, storeOptionNames } from '../store-options.ts';

/** Options of `openStore()`. */
export interface OpenStoreOptions extends MemberOptions, StoreOptions {
  /**
   * Makes identical replicas form a cluster and keep it through deploys. It turns `share` and
   * `thread` on unless they are set. Default: none.
   */
  readonly cluster?: ClusterOptions;
  /** How long history is retained so that interrupted watches can resume. Default one hour. */
  readonly historyMs?: number;
  /** The size at which the store rejects new data with `no-space`. May be Infinity. Default 2 GiB. */
  readonly quotaBytes?: number;
  /**
   * The most bytes that `dataDir` may occupy, which counts as the size of its volume. Set it where a platform
   * limits a directory, as Kubernetes does. Allow three times `quotaBytes`. Default Infinity.
   */
  readonly diskBytesMax?: number;
  /** Runs the member on a worker thread, so a blocked event loop does not stall the cluster. Default false. */
  readonly thread?: boolean;
  /** With `thread`: how long the session is renewed while the main thread is blocked. Default 60,000. */
  readonly blockedMsMax?: number;
  /** How long to wait for another process to release `dataDir`. Default 60,000 under PM2, otherwise 0. */
  readonly directoryWaitMs?: number;
  /**
   * Lets several processes use one `dataDir`. The first runs the member, the others are its clients, and
   * one of them takes over when it exits. Default false.
   */
  readonly share?: boolean;
}

/** Options of `openStore()` for processes that share a data directory. */
export interface SharedStoreOptions extends Omit<OpenStoreOptions, 'name'> {
  /** The member's name. Default: one that is generated once and kept in the directory. */
  readonly name?: string;
  /** Lets several processes use one `dataDir`. */
  readonly share: true;
}

/** Options of `openStore()` for identical replicas. */
export interface ClusterStoreOptions extends Omit<OpenStoreOptions, 'name' | 'dataDir'> {
  /** Gets a suffix if another member has it. Default: the host name and a random suffix. */
  readonly name?: string;
  /** The data directory, which may be ephemeral. Default: none, which only a client may have. */
  readonly dataDir?: string;
  /** Makes identical replicas form a cluster and keep it through deploys. */
  readonly cluster: ClusterOptions;
}

/** Applies the defaults that `cluster` implies. Other options are returned as they are. */
export function withClusterDefaults(options: Partial<OpenStoreOptions>): Partial<OpenStoreOptions> {
  if (!hasCluster(options)) return options;
  const { admits, service } = options;
  // Clients do not share a directory: if one became its owner, no process would run the member.
  if (options.cluster.role === 'client')
    return { ...options, dataDir: options.dataDir ?? '', share: false };
  // Default to the main thread if an option holds functions, which cannot be passed to a worker.
  const { share = true, thread = admits === undefined && service === undefined } = options;
  return { ...options, share, thread };
}

export const openStoreOptionNames: NamesOf<OpenStoreOptions> = {
  ...memberOptionNames,
  ...storeOptionNames,
  cluster: true,
  quotaBytes: 'number',
  diskBytesMax: 'number',
  historyMs: 'number',
  thread: 'boolean',
  blockedMsMax: 'number',
  directoryWaitMs: 'number',
  share: 'boolean',
};
