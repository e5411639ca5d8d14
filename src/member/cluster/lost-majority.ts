/** Runs the recovery steps of engine/cluster/lost-majority.ts against a data directory. */
import { QuorateError } from '../../base/errors.ts';
import { type StoodAlone, standAlone } from '../../engine/cluster/lost-majority.ts';
import { type OpenedLog, openLog } from '../../engine/log/opening.ts';
import type { LogOptions } from '../../engine/log/settings.ts';
import type { DirectoryLock } from '../../ports/disk.ts';
import type { Ports } from '../../ports/ports.ts';
import { settled } from '../../ports/settled.ts';
import { DiskSession } from '../drivers/disk-session.ts';

/** The result of `recoverLostMajority()`: the surviving member and its recovered state. */
export interface LostMajorityReport {
  readonly name: string;
  readonly memberId: number;
  readonly clusterId: number;
  readonly groups: readonly StoodAlone[];
}

/**
 * Makes a stopped member the only member of its cluster.
 *
 * @throws QuorateError `directory-locked` if it is running, `not-a-member` if the directory has no
 * member data, `log-damaged` and other errors of opening a log, or a disk error
 */
export async function recoverLostMajorityOn(
  ports: Ports,
  options: LogOptions = {},
): Promise<LostMajorityReport> {
  const lock = await settled<DirectoryLock>((then) => ports.disk.lock('', then));
  const session = new DiskSession(ports.disk);
  try {
    return await rewrite(session, options);
  } finally {
    await session.close();
    await new Promise<void>((resolve) => lock.release(() => resolve()));
  }
}

async function rewrite(session: DiskSession, options: LogOptions): Promise<LostMajorityReport> {
  const opened = await session.run<OpenedLog | 'new'>((then) =>
    openLog(session.requests, options, then),
  );
  if (opened === 'new') throw noMember();
  const { log, identity } = opened;
  const groups = standAlone(log, identity);
  if (groups.every(({ group }) => group !== 0)) throw noMember();
  log.flush();
  await session.run<void>((then) => log.close(then));
  if (log.fault !== undefined) throw log.fault;
  const { name, memberId, clusterId } = identity;
  return { name, memberId, clusterId, groups };
}

function noMember(): QuorateError {
  const message = 'the directory contains no data of a member that has joined a cluster';
  return new QuorateError('not-a-member', message);
}
