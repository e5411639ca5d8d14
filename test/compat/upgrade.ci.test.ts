/** Rolling upgrades from each release. upgrade.soak.test.ts has the long runs, with rollbacks. */
import { test } from 'vitest';
import { sized } from '../soak/sized.ts';
import { latestRelease, type Release, releases } from './released.ts';
import { upgradeEmbedded } from './upgrade-embedded.ts';
import { upgradeServers } from './upgrade-servers.ts';
import { mixWithFollowerCommit, replayStoreLog, upgradeStores } from './upgrade-stores.ts';

const [oldest] = releases;

test.for(sized<Release[]>({ short: [oldest], full: [oldest, latestRelease] }))(
  'embedded members of release %s upgrade, with a new version of their state machine',
  (release, context) => upgradeEmbedded(context, release, 'short'),
);

test.for(sized<Release[]>({ short: [latestRelease], full: [oldest, latestRelease] }))(
  'servers of release %s upgrade under load with their data intact',
  (release, context) => upgradeServers(context, release, 'short'),
);

test('stores of release 0.3 upgrade without losing or duplicating an operation', (context) =>
  upgradeStores(context, 'e5ad7aa', 'short'));

test.for(
  sized<Release[]>({ short: ['e5ad7aa', 'a8fd7da8', latestRelease], full: releases.slice(2) }),
)("a store's log of release %s replays to the same state", (release, context) =>
  replayStoreLog(context, release),
);

test('members of release 0.4 with followerCommit work beside a current one', (context) =>
  mixWithFollowerCommit(context));
