/**
 * Detects configured peers that belong to another cluster. Such instances cannot merge, and each
 * cluster grants its own locks.
 *
 * Only a response from an address that this member was configured with counts, so a stray process
 * that dials in changes nothing. The address may also be a stale entry that another cluster has
 * reused. It is a split only if that cluster dials this member too, or if this member's cluster has
 * never had as many members as a majority of the configured peers.
 */
import { backoffAfter } from '../../base/backoff.ts';
import type { QuorateError } from '../../base/errors.ts';
import { emptyBytes } from '../../raft/entry.ts';
import { callKinds } from '../call-kinds.ts';
import type { Context } from '../context.ts';
import { clustersIn, isOwnIdClaimed } from '../peers/handshake.ts';
import type { RejectionOrigin } from '../peers/peer-handler.ts';
import type { Hints } from './address-resolver.ts';
import type { Cluster } from './cluster.ts';

const PROBE_BACKOFF = { firstMs: 250, maxMs: 10_000 };
/** While another cluster responds, the backoff stays at this step: one second. */
const FOREIGN_STEP = 3;
const RESPONSE_MS_MAX = 2_000;
/**
 * How long contact with another cluster counts as evidence of a split. Longer than two redials of a
 * member, which alternate between its two addresses.
 */
const EVIDENCE_MS = 6_000;
const LOG_EVERY_MS = 60_000;
const TICKS_PER_CHECK = 2;

interface Target {
  /** The configured member name; undefined for an address from the `join` option. */
  readonly name: string | undefined;
  probedMs: number;
  backoffStep: number;
  isProbing: boolean;
  /**
   * The other cluster: its id, when it last responded at this address, and when it last dialed this
   * member.
   */
  foreign: { readonly clusterId: number; seenMs: number; dialedMs: number } | undefined;
}

export class SplitWatch {
  /** Describes the split while there is one. */
  problem: string | undefined;
  readonly #context: Context;
  readonly #cluster: Cluster;
  readonly #hints: Hints;
  readonly #targets = new Map<string, Target>();
  #loggedMs = 0;
  #ticks = 0;

  constructor(context: Context, cluster: Cluster, hints: Hints) {
    this.#context = context;
    this.#cluster = cluster;
    this.#hints = hints;
    for (const [name, address] of hints.named) this.#targets.set(address, newTarget(name));
  }

  tick(): void {
    if (this.#ticks++ % TICKS_PER_CHECK !== 0) return;
    const { nowMs, peers, self } = this.#context;
    const { members } = this.#cluster;
    this.#trackJoinAddresses(members.length === 1);
    for (const [address, target] of this.#targets) {
      const member = members.find(({ name }) => name === target.name);
      const isBack = member !== undefined && peers.isUp(member.id);
      if (isBack || nowMs - (target.foreign?.seenMs ?? nowMs) > EVIDENCE_MS)
        target.foreign = undefined;
      // No probe is needed for a member's address: the ordinary dials reveal another cluster too.
      if (member !== undefined || target.isProbing) continue;
      if (
        members.some(
          (each) => each.address === address && (each.id === self || peers.isUp(each.id)),
        )
      )
        target.foreign = undefined;
      else if (nowMs - target.probedMs >= backoffAfter(target.backoffStep, PROBE_BACKOFF))
        this.#probe(address, target);
    }
    this.#report();
  }

  /** Called for every rejected connection. */
  rejected(error: QuorateError, { dialed, address }: RejectionOrigin): void {
    const { nowMs, clusterId: own } = this.#context;
    // A peer with our own ids is another cluster too: one-member clusters with the same member name
    // share a cluster id.
    const clusterId = isOwnIdClaimed(error) ? own : clustersIn(error).find((id) => id !== own);
    if (clusterId === undefined || clusterId === 0) return;
    if (dialed) {
      const target = this.#targets.get(address);
      if (target === undefined) return;
      if (target.foreign?.clusterId === clusterId) target.foreign.seenMs = nowMs;
      else target.foreign = { clusterId, seenMs: nowMs, dialedMs: Number.NEGATIVE_INFINITY };
      return;
    }
    for (const target of this.#targets.values()) {
      target.backoffStep = 1;
      // Ignore a caller with this cluster's id: it may be a copy of a member, which will stop by
      // itself.
      if (target.foreign?.clusterId === clusterId && clusterId !== own)
        target.foreign.dialedMs = nowMs;
    }
  }

  /**
   * Probes the `join` addresses while this member is alone: it may have started its own cluster
   * before.
   */
  #trackJoinAddresses(isAlone: boolean): void {
    const addresses = isAlone ? this.#hints.addresses() : [];
    for (const [address, { name }] of this.#targets) {
      if (name === undefined && !addresses.includes(address)) this.#targets.delete(address);
    }
    for (const address of addresses) {
      if (!this.#targets.has(address)) this.#targets.set(address, newTarget(undefined));
    }
  }

  #probe(address: string, target: Target): void {
    const { peers, nowMs } = this.#context;
    target.isProbing = true;
    const link = peers.dialAddress(address, target.name);
    const deadlineMs = nowMs + RESPONSE_MS_MAX;
    peers.callLink(link, { kind: callKinds.members, payload: emptyBytes, deadlineMs }, (result) => {
      peers.closeLink(link);
      const isForeign =
        !result.ok && (result.error.code === 'wrong-cluster' || isOwnIdClaimed(result.error));
      if (result.ok) target.foreign = undefined;
      target.isProbing = false;
      target.probedMs = this.#context.nowMs;
      target.backoffStep = isForeign ? FOREIGN_STEP : target.backoffStep + 1;
    });
  }

  #report(): void {
    const { nowMs } = this.#context;
    const split = this.#split();
    const before = this.problem;
    this.problem = split.length === 0 ? undefined : describe(split);
    if (this.problem === undefined) {
      if (before !== undefined)
        this.#context.logLine('info', {}, 'no configured peer belongs to another cluster any more');
    } else if (this.problem !== before || nowMs - this.#loggedMs >= LOG_EVERY_MS) {
      this.#loggedMs = nowMs;
      this.#context.logLine('error', { code: 'wrong-cluster', peers: split }, this.problem);
    }
  }

  #split(): string[] {
    const foreign = [...this.#targets].filter(([, target]) => target.foreign !== undefined);
    if (foreign.length === 0) return [];
    const { named } = this.#hints;
    // Count former members too: after replacements or scaling in, the configured peers are out of
    // date.
    const { members, removed } = this.#cluster.system.state;
    const isMajority = 2 * (members.length + removed.length) > Math.max(named.size, 2);
    const { nowMs } = this.#context;
    return foreign
      .filter(([, target]) => !isMajority || nowMs - target.foreign!.dialedMs <= EVIDENCE_MS)
      .map(([address, { name }]) => (name === undefined ? address : `${name} at ${address}`));
  }
}

function newTarget(name: string | undefined): Target {
  const probedMs = Number.NEGATIVE_INFINITY;
  return { name, probedMs, backoffStep: 1, isProbing: false, foreign: undefined };
}

function describe(peers: readonly string[]): string {
  return (
    `configured peers belong to a different cluster (${peers.join(', ')}), so locks and data are ` +
    'not shared with them: keep one cluster, and restart the other instances with empty data ' +
    'directories, or correct the addresses'
  );
}
