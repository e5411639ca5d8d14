/** How long a starting replica has seen a sealed record, and whether another one is starting it. */
import type { Logger } from '../../ports/logger.ts';
import type { Ports } from '../../ports/ports.ts';
import { SavedWait } from '../lease/saved-wait.ts';
import type { ClusterRecord } from '../record/record.ts';
import { type Access, ClusterConnection } from '../replica/cluster-connection.ts';
import type { DirectoryState, StartView } from './start-plan.ts';

const findMsMax = 250;
/** A holder that responds may still be unable to confirm, for example without access to the bucket. */
const patienceMs = 10_000;

interface WatchInit {
  readonly ports: Ports;
  readonly logger: Logger;
  readonly access: Access;
  /** Undefined for a replica of `openMember()`, whose peers may hold their claim until they are asked. */
  readonly onConnection?: unknown;
}

export class SealedWatch {
  readonly #init: WatchInit;
  readonly #saved: SavedWait;
  #epoch = { key: '', sinceMs: 0 };
  #claim = { key: 0, sinceMs: 0 };

  constructor(init: WatchInit) {
    this.#init = init;
    this.#saved = new SavedWait(init.ports.disk, init.logger, 'start-hold');
  }

  async look(
    record: ClusterRecord | undefined,
    directory: DirectoryState,
  ): Promise<Pick<StartView, 'isClaimLive' | 'knownMs'>> {
    if (record?.state !== 'sealed') return { isClaimLive: false, knownMs: 0 };
    const { ports, logger, access } = this.#init;
    const { claim, epoch, archive } = record;
    const sinceMs = ports.clock.monotonicMs();
    const key = `${epoch} ${archive}`;
    const isHeld = record.startHoldMs !== undefined && directory.kind !== 'none';
    if (this.#epoch.key !== key)
      this.#epoch = { key, sinceMs: sinceMs - (isHeld ? await this.#saved.load(record) : 0) };
    const knownMs = sinceMs - this.#epoch.sinceMs;
    if (isHeld && claim === undefined) await this.#saved.save(record, knownMs);
    const own = directory.kind === 'claimant' ? directory.claim.clusterId : undefined;
    if (claim === undefined || claim.clusterId === own || directory.kind === 'none')
      return { isClaimLive: false, knownMs };
    if (this.#claim.key !== claim.clusterId) this.#claim = { key: claim.clusterId, sinceMs };
    if (sinceMs - this.#claim.sinceMs >= patienceMs) return { isClaimLive: false, knownMs };
    const holder = new ClusterConnection({ ...ports, logger }, access, claim.clusterId, [claim]);
    return { isClaimLive: await this.#reach(holder).finally(() => holder.client.close()), knownMs };
  }

  async #reach(holder: ClusterConnection): Promise<boolean> {
    const { logger, onConnection } = this.#init;
    const isLive = await holder.client.findLive(findMsMax);
    if (!isLive || onConnection !== undefined) return isLive;
    await holder
      .request({ type: 'ask', id: 'claim' }, { timeoutMs: findMsMax })
      .catch((err: unknown) => logger.debug({ err }, 'the holder of the claim did not respond'));
    return true;
  }
}
