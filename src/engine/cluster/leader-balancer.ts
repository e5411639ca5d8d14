/**
 * Balances leadership. A member that leads more than its share of groups transfers a few at a time
 * to up-to-date voters that lead fewer. Each member counts only its open groups. A difference of
 * one is tolerated, so that balancing converges.
 *
 * The system group is never moved, since there is only one.
 */
import { type MemberId, NO_MEMBER } from '../../raft/entry.ts';
import type { Context } from '../context.ts';
import type { Replica } from '../group/replica.ts';
import type { Abstentions } from '../guards/abstentions.ts';
import { type GroupId, SYSTEM_GROUP } from '../ids.ts';

/** The maximum number of groups transferred in one round. */
const HAND_OVERS_MAX = 4;

export class LeaderBalancer {
  readonly #context: Context;
  readonly #abstentions: Abstentions;
  /** When the last round ran. */
  #atMs: number;

  constructor(context: Context, abstentions: Abstentions) {
    this.#abstentions = abstentions;
    this.#context = context;
    this.#atMs = context.nowMs;
  }

  /** Runs a balancing round if one is due. */
  tick(): void {
    const { nowMs, settings } = this.#context;
    if (nowMs - this.#atMs < settings.spreadLeadersMs) return;
    this.#atMs = nowMs;
    const groups = spreadLeaders(this.#context, this.#abstentions);
    if (groups.length > 0)
      this.#context.logLine('debug', { groups }, 'rebalancing group leadership');
  }
}

/** Starts leadership transfers, and returns the affected groups. */
function spreadLeaders({ self, replicas }: Context, abstentions: Abstentions): readonly GroupId[] {
  const leads = new Map<MemberId, number>();
  const own: Replica[] = [];
  for (const replica of replicas.values()) {
    const { id, leader, role } = replica;
    if (id === SYSTEM_GROUP || leader === NO_MEMBER) continue;
    leads.set(leader, (leads.get(leader) ?? 0) + 1);
    if (role === 'leader' && !replica.isPassive) own.push(replica);
  }
  const given: GroupId[] = [];
  for (const replica of own) {
    if (given.length >= HAND_OVERS_MAX) break;
    const target = poorest(replica, self, leads);
    if (target === undefined || abstentions.has(target, replica.id)) continue;
    replica.step({ type: 'transfer-leadership', target });
    leads.set(self, leads.get(self)! - 1);
    leads.set(target, (leads.get(target) ?? 0) + 1);
    given.push(replica.id);
  }
  return given;
}

/** The up-to-date voter that leads the fewest groups, if a transfer would improve the balance. */
function poorest(
  { raft }: Replica,
  self: MemberId,
  leads: ReadonlyMap<MemberId, number>,
): MemberId | undefined {
  if (raft.core.transferTarget !== NO_MEMBER) return undefined;
  const led = (member: MemberId): number => leads.get(member) ?? 0;
  const { progress, configuration, lastIndex } = raft.status();
  const [best] = progress
    .filter(({ member, active, suspect, match }) => {
      const isFit = active && !suspect && match === lastIndex;
      return isFit && member !== self && configuration.voters.includes(member);
    })
    .sort((a, b) => led(a.member) - led(b.member));
  if (best === undefined || led(self) - led(best.member) < 2) return undefined;
  return best.member;
}
