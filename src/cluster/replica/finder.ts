/**
 * Finds the cluster from outside, and asks its coordinator whether to join. It owns the replica's
 * client connection.
 */

import type { CancelController, CancelSignal } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { releases } from '../../base/features.ts';
import { hasCode } from '../../base/has-code.ts';
import type { Logger } from '../../ports/logger.ts';
import type { Ports } from '../../ports/ports.ts';
import { sleep } from '../../ports/sleep.ts';
import { keyIdsOf } from '../backup/backup-keys.ts';
import type { Application, Verdict } from '../messages.ts';
import type { ClusterMemberOptions, ClusterSettings } from '../options.ts';
import type { Endpoint, RecordRepository } from '../record/record.ts';
import { applyEveryMs } from '../roles/applicants.ts';
import { wasDropped } from '../startup/tls-check.ts';
import { configuredEndpoints, mergeEndpoints, resolveDns } from './addresses.ts';
import { type Access, ClusterConnection } from './cluster-connection.ts';
import type { Lifecycle } from './lifecycle.ts';

export interface FinderInit {
  readonly ports: Ports;
  readonly logger: Logger;
  readonly options: ClusterMemberOptions;
  readonly settings: ClusterSettings;
  readonly access: Access;
  readonly life: Lifecycle;
  /** Undefined without a bucket. */
  readonly records: RecordRepository | undefined;
  /** Stops the search for the cluster. It does not close a member that has already been opened. */
  readonly stop: CancelSignal;
  /**
   * Set if the replica can work as a client. Called with each response of the coordinator, and when
   * the connection is dropped.
   */
  readonly onConnection: ((connection: ClusterConnection | undefined) => void) | undefined;
}

export interface Offer extends Pick<Application, 'abandons'> {
  /** Whether the replica may join: it has proven its configuration, and its disk takes the store. */
  readonly isFit: boolean;
}

const findMsMax = 250;
const joinMsMax = 30_000;
const withdrawMsMax = 250;
/** How long a client waits after it has failed to become a member. */
const restMs = 10_000;

/** For when no member can confirm that `tls` is the cause. */
function tlsHint(error: unknown): string {
  const isLikely = hasCode(error, 'tls-failed') || wasDropped(error);
  return isLikely ? '. If the members are running, check that `tls` matches theirs' : '';
}

export class Finder {
  connection: ClusterConnection | undefined;
  /** Whether the coordinator answered the latest request. */
  isConnected = false;
  /** The members that the coordinator named last. */
  reported: readonly Endpoint[] = [];
  readonly #init: FinderInit;
  readonly #offer: () => Offer;
  #resolved: readonly Endpoint[] = [];
  #applicationId: string;
  #restsUntilMs = 0;
  #keys: { readonly clusterId: number; readonly ids: readonly string[] } | undefined;
  /** Settles when `holdReservation` has ended for the previous attempt to join. Never rejects. */
  #holding: Promise<void> = Promise.resolve();

  constructor(init: FinderInit, offer = (): Offer => ({ isFit: true })) {
    this.#init = init;
    this.#offer = offer;
    this.#applicationId = this.#randomId();
  }

  /** Every address at which a member may be. */
  get endpoints(): Endpoint[] {
    const { records, options } = this.#init;
    const recorded = records?.latest?.members ?? [];
    return mergeEndpoints(this.reported, recorded, configuredEndpoints(options), this.#resolved);
  }

  /** The preferred name for this replica's next member, and a unique fallback. */
  get names(): [string, string] {
    const { options, settings } = this.#init;
    const base = (options.name ?? settings.host).slice(0, 60);
    const unique = `${base}-${this.#applicationId.slice(0, 6)}`;
    return [options.name ?? unique, unique];
  }

  /**
   * Resolves to the coordinator's verdict, or to the reason why there is none.
   * @param clusterId 0 for any cluster
   */
  async apply(clusterId: number): Promise<Verdict | QuorateError> {
    await this.#holding;
    if (this.connection !== undefined && this.connection.clusterId !== clusterId)
      await this.dropConnection();
    if (!this.isConnected) await this.resolve();
    const { ports, logger, access, records, settings } = this.#init;
    if (records && !settings.isClient && this.#keys?.clusterId !== clusterId)
      this.#keys = { clusterId, ids: await keyIdsOf(records.access, clusterId, settings.keys) };
    const { endpoints } = this;
    if (endpoints.length === 0)
      return new QuorateError('unreachable', 'there is no address to try');
    this.connection ??= new ClusterConnection({ ...ports, logger }, access, clusterId, endpoints);
    if (!this.isConnected) {
      this.connection.use(endpoints);
      await this.connection.client.findLive(findMsMax);
    }
    return this.#send(this.connection, undefined);
  }

  /** Whether some member accepts a connection, which shows that a cluster exists. */
  async reachesMember(): Promise<boolean> {
    return (await this.connection?.client.findLive(findMsMax)) === true;
  }

  /**
   * Keeps this replica's name reserved, and the members' addresses current, until `joining` fires.
   * Fires it itself after a timeout, or if the cluster is gone.
   */
  holdReservation(name: string, joining: CancelController): void {
    const { ports, stop } = this.#init;
    const untilMs = ports.clock.monotonicMs() + joinMsMax;
    const connection = this.connection!;
    const hold = async (): Promise<void> => {
      do await sleep(ports.clock, applyEveryMs, [joining, stop]);
      while (
        !joining.aborted &&
        ports.clock.monotonicMs() < untilMs &&
        !((await this.#send(connection, name)) instanceof QuorateError)
      );
      joining.fire(undefined);
      this.#applicationId = this.#randomId();
    };
    this.#holding = hold();
  }

  /** Stops offering to join for a while, and stays a client. */
  rest(): void {
    this.#restsUntilMs = this.#init.ports.clock.monotonicMs() + restMs;
  }

  async resolve(): Promise<void> {
    const found = await resolveDns(this.#init.ports.streams, this.#init.settings.dns);
    // Keep the old addresses after an empty answer: replicas that are missing from DNS may still be
    // alive.
    if (found.length > 0) this.#resolved = found;
  }

  /** Members find each other through DNS after all their addresses have changed. */
  async keepResolving(stopped: CancelSignal): Promise<void> {
    while (this.#init.settings.dns !== undefined && !stopped.aborted) {
      await this.resolve();
      await sleep(this.#init.ports.clock, 2 * applyEveryMs, [stopped]);
    }
  }

  /** Closes the client connection to a cluster that has ended, and tells the application. */
  async dropConnection(): Promise<void> {
    if (this.connection !== undefined) this.#init.onConnection?.(undefined);
    await this.releaseConnection();
  }

  /** Closes the client connection once the application no longer uses it. */
  async releaseConnection(): Promise<void> {
    const { connection } = this;
    this.connection = undefined;
    this.isConnected = false;
    this.reported = [];
    await connection?.client.close();
  }

  async close(): Promise<void> {
    // Withdraw the offer to join, or the last member would delay its shutdown to hand over to us.
    if (this.isConnected) {
      const { logger } = this.#init;
      await this.connection
        ?.request({ type: 'withdraw', id: this.#applicationId }, { timeoutMs: withdrawMsMax })
        .catch((err: unknown) => logger.debug({ err }, 'could not withdraw from the cluster'));
    }
    await this.releaseConnection();
  }

  /** Never rejects. */
  async #send(
    connection: ClusterConnection,
    joinsAs: string | undefined,
  ): Promise<Verdict | QuorateError> {
    const { ports, settings, stop, onConnection, life } = this.#init;
    const mayJoin = !settings.isClient && ports.clock.monotonicMs() >= this.#restsUntilMs;
    const { isFit, abandons } = this.#offer();
    const application: Application = {
      type: 'apply',
      id: this.#applicationId,
      zone: settings.zone,
      host: settings.host,
      process: settings.process,
      names: this.names,
      joins: !isFit
        ? 'never'
        : onConnection === undefined
          ? 'always'
          : mayJoin
            ? 'if-needed'
            : 'never',
      joinsAs,
      abandons,
      isNew: !life.phase.isOpen && settings.probationMs > 0,
      releases,
      rollbackWindowMs: settings.rollbackWindowMs,
      keyIds: this.#keys?.clusterId === 0 ? undefined : this.#keys?.ids,
      ...(this.#init.records?.access.isHealthy === false && { isBucketFailing: true }),
    };
    try {
      const verdict = await connection.request(application, { signal: stop });
      if (connection === this.connection) {
        this.isConnected = true;
        this.reported = verdict.endpoints;
      }
      return verdict;
    } catch (cause) {
      if (connection === this.connection) this.isConnected = false;
      // A request cancelled by the shutdown is not a lost connection: `close()` must still
      // withdraw this replica's offer to join.
      if (stop.aborted && connection === this.connection)
        this.isConnected = this.reported.length > 0;
      const tried = this.endpoints.map(({ address }) => address).join(', ');
      const { code = 'unreachable', message } = cause as QuorateError;
      return new QuorateError(code, `tried ${tried}: ${message}${tlsHint(cause)}`, { cause });
    }
  }

  #randomId(): string {
    return this.#init.ports.crypto.randomBytes(8).toHex();
  }
}
