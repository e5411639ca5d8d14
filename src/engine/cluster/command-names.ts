/**
 * The command names of each typed machine, which the system group replicates from release 0.7 on. A
 * logged command stops every replica that lacks it, so one that is added without a new version must wait
 * until all members have it.
 */
import type { MemberId } from '../../raft/entry.ts';
import type { GroupId } from '../ids.ts';

/** The commands of a definition, in sorted order. */
export interface CommandSet {
  readonly version: number;
  readonly names: readonly string[];
}

export interface GroupCommands {
  /** The commands that any member may propose. The first member to open the group sets them. */
  readonly agreed: CommandSet;
  /** The members whose commands differ from those. */
  readonly offers: readonly (CommandSet & { readonly member: MemberId })[];
}

/** What a member reports about one group. */
export interface CommandNews {
  readonly group: GroupId;
  readonly own: CommandSet;
  /** Replaces the agreed commands. */
  readonly agreed?: CommandSet;
}

export function withNews(
  found: GroupCommands | undefined,
  news: CommandNews,
  { member, members }: { readonly member: MemberId; readonly members: readonly MemberId[] },
): GroupCommands {
  const agreed = news.agreed ?? found?.agreed ?? news.own;
  const others = (found?.offers ?? []).filter((offer) => offer.member !== member);
  const offers = [...others, { ...news.own, member }].filter(
    (offer) => members.includes(offer.member) && !isSameSet(offer, agreed),
  );
  return { agreed, offers };
}

export function commandsOf({ agreed, offers }: GroupCommands, member: MemberId): CommandSet {
  return offers.find((offer) => offer.member === member) ?? agreed;
}

/** @param needs the oldest version that has the command in this form */
export function hasCommand({ version, names }: CommandSet, name: string, needs: number): boolean {
  return needs <= version && names.includes(name);
}

export function isSameSet(a: CommandSet, b: CommandSet): boolean {
  if (a.version !== b.version || a.names.length !== b.names.length) return false;
  return a.names.every((name, at) => name === b.names[at]);
}
