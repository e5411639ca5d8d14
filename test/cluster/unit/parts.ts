/** The usual dependencies of the classes under test. */

import { vi } from 'vitest';
import { releases } from '../../../src/base/features.ts';
import type { Application } from '../../../src/cluster/messages.ts';
import { type KeeperInit, RecordKeeper } from '../../../src/cluster/record/record-keeper.ts';
import type { Marker, ReplicaDirectory } from '../../../src/cluster/replica/directory.ts';
import type { FinderInit } from '../../../src/cluster/replica/finder.ts';
import { Lifecycle } from '../../../src/cluster/replica/lifecycle.ts';
import type { RoleView } from '../../../src/cluster/roles/role-plan.ts';
import type { FakeMember } from './fake-member.ts';
import { type Rig, recordOf, settingsOf } from './rig.ts';

export const tls = { credentials: { cert: 'cert', key: 'key' }, dialedName: 'host' } as const;

export function applicationOf(more: Partial<Application> = {}): Application {
  return {
    type: 'apply',
    id: 'a',
    zone: '',
    host: '',
    names: ['new', 'unique'],
    joins: 'if-needed',
    keyIds: [],
    releases,
    ...more,
  };
}

/** A directory that only notes its marks. */
export function fakeDirectory(): ReplicaDirectory {
  const marking = () => vi.fn(async (_: Marker) => {});
  const fake: Partial<ReplicaDirectory> = { mark: marking(), markSealed: marking() };
  return fake as ReplicaDirectory;
}

export function finderInit(
  { ports, logger, records, stop }: Rig,
  more: Partial<FinderInit> = {},
): FinderInit {
  const options = { dataDir: 'data', cluster: {} };
  return {
    ports,
    logger,
    records,
    stop,
    options,
    settings: settingsOf(),
    access: {},
    life: new Lifecycle(),
    onConnection: vi.fn(),
    ...more,
  };
}

export function keeperOf(
  { records }: Rig,
  fake: FakeMember,
  more: Partial<KeeperInit> = {},
): RecordKeeper {
  return new RecordKeeper({
    member: fake.control,
    records,
    settings: settingsOf(),
    directory: fakeDirectory(),
    storeId: 's',
    lacksBackup: () => false,
    mayTakeOver: () => true,
    isBackedUp: () => false,
    onRecord() {},
    ...more,
  });
}

/** What the coordinator sees if every member is a healthy voter. */
export function viewOf(fake: FakeMember, more: Partial<RoleView> = {}): RoleView {
  const healthy = {
    zone: '',
    host: '',
    state: 'ready',
    isVoter: true,
    isUnmanaged: false,
  } as const;
  const times = { requestedMs: 0, silentMs: 0, knownMs: 0 };
  const members = fake.state.members.map((each) => ({
    ...each,
    ...healthy,
    ...times,
    report: fake.reportOf(each.id),
  }));
  return {
    self: 1,
    roles: fake.state.roles ?? { revision: 0 },
    isSettled: true,
    members,
    bucket: 'working',
    record: recordOf(),
    storeId: 's',
    holdsSessions: false,
    isFirstRound: false,
    candidates: 'none',
    candidateKeyIds: [],
    limits: settingsOf(),
    ...more,
  };
}
