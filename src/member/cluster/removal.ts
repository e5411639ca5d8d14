/**
 * Removes a member. Unless forced, a majority of the voters that remain must respond first, in
 * every group. The command is conditional on the membership that was checked, so two concurrent
 * removals cannot each count the other's member towards that majority.
 */

import { QuorateError } from '../../base/errors.ts';
import type { NamesOf } from '../../base/known-options.ts';
import type { SystemCommand } from '../../engine/cluster/system-machine.ts';
import type { Engine } from '../../engine/engine.ts';
import type { Event } from '../../engine/event.ts';
import { SYSTEM_GROUP } from '../../engine/ids.ts';
import { sleep } from '../../ports/sleep.ts';
import type { MemberId } from '../../raft/entry.ts';
import { isMajority } from '../../raft/quorum.ts';
import { type RequestOptions, type Requests, requestOptionNames } from '../requests.ts';
import { memberIdIn } from './member-lookup.ts';
import { type ProbeHost, probeMember } from './probe.ts';
import { type MembershipHost, untilMembership } from './until-membership.ts';

/** Options of `Member.removeMember()`. */
export interface RemoveMemberOptions extends RequestOptions {
  /**
   * Removes the member even if too few of the others respond to form a majority. The cluster then
   * accepts no writes until enough of them return. Default false.
   */
  readonly force?: boolean;
}

export const removeMemberOptionNames: NamesOf<RemoveMemberOptions> = {
  ...requestOptionNames,
  force: 'boolean',
};

/** How long members get to connect and respond. A remote operator's attempt can end after 2 s. */
const RESPONSE_MS = 1_500;
const PROBE_EVERY_MS = 25;

export interface RemovalHost extends ProbeHost, MembershipHost {
  readonly requests: Requests;
  readonly defaultTimeoutMs: number;
  readonly isClosing: boolean;
  dispatch(event: Event): void;
}

type Propose = (command: SystemCommand, options: RequestOptions) => Promise<unknown>;

interface Removal extends RemoveMemberOptions {
  readonly member: MemberId | string;
  /**
   * Whether a remote operator requested the removal. It retries on its own, whereas a local call
   * keeps waiting for a silent voter while that stays connected.
   */
  readonly isRemote?: boolean;
}

/** @throws QuorateError as documented on `Member.removeMember` */
export async function removeMember(
  host: RemovalHost,
  propose: Propose,
  { member, force, isRemote = false, ...options }: Removal,
): Promise<void> {
  const { engine } = host;
  const { signal, timeoutMs = host.defaultTimeoutMs } = options;
  const untilMs = host.nowMs() + timeoutMs;
  const leftMs = (): number => Math.max(0, untilMs - host.nowMs());
  const isChecked = force !== true;
  if (isChecked || typeof member === 'string') await catchUp(host, options, untilMs);
  const id = memberIdIn(host, member);
  for (;;) {
    const removedBefore = engine.system.state.removed.length;
    if (isChecked) await checkMajority(host, id, { signal, untilMs, isRemote });
    const condition = isChecked ? { removedBefore } : {};
    try {
      const limits = { ...options, timeoutMs: leftMs() };
      await propose({ type: 'remove-member', id, ...condition }, limits);
      break;
    } catch (error) {
      const code = error instanceof QuorateError ? error.code : undefined;
      // The others can disconnect this member before it has applied its own removal.
      if (code === 'removed-member' && id === engine.self) return;
      const isOvertaken = engine.system.state.removed.length !== removedBefore;
      if (code !== 'unsafe-change' || !isOvertaken) throw error;
    }
  }
  // A member that removes itself stops once it has left.
  if (id === engine.self) return;
  const hasLeft = (): boolean => !host.engine.cluster.takesPart(id);
  const outcome = await untilMembership(host, hasLeft, { limitMs: leftMs(), signal });
  if (outcome === 'holds') return;
  const text = `member ${id} was removed, but is still in the configuration of a group`;
  throw new QuorateError(outcome === 'late' ? 'timeout' : 'aborted', text, { maybeApplied: true });
}

/**
 * Waits for a quorum and the current membership, so that a removal is not rejected merely because
 * this member has just started or an election is running.
 */
function catchUp(host: RemovalHost, options: RequestOptions, deadlineMs: number): Promise<unknown> {
  return host.requests.ask(
    options,
    (ticket) => host.dispatch({ type: 'read', group: SYSTEM_GROUP, ticket, deadlineMs }),
    (ticket) => host.dispatch({ type: 'cancel', group: SYSTEM_GROUP, ticket }),
  );
}

async function checkMajority(
  host: RemovalHost,
  leaving: MemberId,
  limits: {
    readonly signal: RequestOptions['signal'];
    readonly untilMs: number;
    readonly isRemote: boolean;
  },
): Promise<void> {
  const { engine } = host;
  const connectedByMs = host.nowMs() + RESPONSE_MS;
  const untilMs = limits.isRemote ? Math.min(limits.untilMs, connectedByMs) : limits.untilMs;
  const live = new Set([engine.self]);
  const probing = new Set<MemberId>();
  for (;;) {
    const voters = votersWithoutMajority(engine, leaving, live);
    if (voters === undefined) return;
    if (host.isClosing) throw new QuorateError('closing', 'this member has closed');
    if (limits.signal?.aborted === true) {
      const cause = limits.signal.reason;
      throw new QuorateError('aborted', 'the request was aborted by the caller', { cause });
    }
    const hasQuorum = isMajority(voters, (id) => live.has(id) || engine.peers.isUp(id));
    const isHopeless = host.nowMs() >= connectedByMs && !hasQuorum;
    if (isHopeless || host.nowMs() >= untilMs)
      throw unsafeRemoval(engine, leaving, { voters, live });
    for (const { id } of engine.system.state.members) {
      if (id === leaving || live.has(id) || probing.has(id)) continue;
      probing.add(id);
      void probeMember(host, id, RESPONSE_MS).then((faults) => {
        probing.delete(id);
        if (faults !== undefined) live.add(id);
      });
    }
    await sleep(host, PROBE_EVERY_MS);
  }
}

/** The remaining voters of the first group that would have no live majority, if there is one. */
function votersWithoutMajority(
  engine: Engine,
  leaving: MemberId,
  live: ReadonlySet<MemberId>,
): readonly MemberId[] | undefined {
  const { members } = engine.system.state;
  const staying = members.filter(({ id }) => id !== leaving);
  // No check is needed for an unknown member or the last one: applying the removal rejects those.
  if (staying.length === members.length || staying.length === 0) return undefined;
  const eligible = staying.filter(({ awaitsPromotion }) => !awaitsPromotion).map(({ id }) => id);
  for (const { configuration } of engine.replicas()) {
    if (!configuration.voters.includes(leaving)) continue;
    const voting = eligible.filter((id) => configuration.voters.includes(id));
    // Removing the only voter is safe if a live member can take over: it stays until that one
    // catches up.
    if (voting.length === 0 && eligible.some((id) => live.has(id))) continue;
    if (!isMajority(voting, (id) => live.has(id))) return voting;
  }
  return undefined;
}

function unsafeRemoval(
  { system }: Engine,
  leaving: MemberId,
  { voters, live }: { readonly voters: readonly MemberId[]; readonly live: ReadonlySet<MemberId> },
): QuorateError {
  const nameOf = (id: MemberId): string => system.member(id)?.name ?? `member ${id}`;
  const silent = voters.filter((id) => !live.has(id)).map(nameOf);
  const why =
    voters.length === 0
      ? 'no voter: promote or start another member first'
      : `no live majority, because ${silent.join(', ')} did not respond: restart or remove unreachable members first`;
  const text = `removing ${nameOf(leaving)} would leave ${why}, or force the removal`;
  return new QuorateError('unsafe-change', text);
}
