/** Opens the member in a replica's directory, or joins a cluster with an empty one. */
import { type CancelSignal, whenFired } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Member } from '../../member/member.ts';
import { openMemberOn } from '../../member/open-member.ts';
import type { Tuning } from '../../member/startup-options.ts';
import { hasMinimumLevel } from '../upgrade/level-check.ts';
import { listening } from './addresses.ts';
import type { Finder, FinderInit } from './finder.ts';

interface Opening {
  readonly name: string;
  /** Undefined to bootstrap or join as `peers` and `join` say. */
  readonly clusterId: number | undefined;
  /** Ends an attempt to join. */
  readonly joining: CancelSignal | undefined;
}

export async function openOwnMember(
  init: FinderInit & { readonly tuning: Tuning },
  finder: Finder,
  { name, clusterId, joining }: Opening,
): Promise<Member> {
  const { ports, options, settings, access, tuning, stop, logger } = init;
  const { cluster: _, ...plain } = options;
  const opening = new AbortController();
  const unlisten = whenFired([stop, joining], () => opening.abort());
  // To join, use the coordinator's list: the record may list dead hosts, each costing a timeout.
  const endpoints = () => (joining?.aborted === false ? finder.reported : finder.endpoints);
  const addresses = () => endpoints().flatMap((each) => (each.name === name ? [] : each.address));
  const where = listening(options, settings, ports.streams, finder.endpoints);
  try {
    const member = await openMemberOn(
      ports,
      { ...plain, ...access, ...where, name, logger, signal: opening.signal },
      {
        ...tuning,
        isManaged: true,
        hasMinimumLevel: hasMinimumLevel(init.records?.latest),
        ...(clusterId && { seeds: { clusterId, addresses } }),
      },
    );
    await member.joined.catch(async (error: unknown) => {
      await member.closed;
      throw error;
    });
    if (!opening.signal.aborted) return member;
    throw await member.closed;
  } catch (cause) {
    if (!opening.signal.aborted) throw cause;
    const text = 'the cluster did not let this replica join in time';
    throw new QuorateError('timeout', text, { cause });
  } finally {
    unlisten();
  }
}
