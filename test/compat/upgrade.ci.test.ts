/** Rolling upgrades from the latest release, and every release's log. upgrade.soak.test.ts has the long runs. */
import { test } from 'vitest';
import { sized } from '../soak/sized.ts';
import { latestRelease, type Release, releases } from './released.ts';
import { upgradeEmbedded } from './upgrade-embedded.ts';
import { upgradeServers } from './upgrade-servers.ts';
import { replayStoreLog, upgradeStores } from './upgrade-stores.ts';

test('embedded members upgrade, with a new version of their state machine', (context) =>
  upgradeEmbedded(context, 'short'));

test('servers upgrade under load with their data intact', (context) =>
  upgradeServers(context, 'short'));

test('stores upgrade without losing or duplicating an operation', (context) =>
  upgradeStores(context, 'short'));

test.for(
  sized<Release[]>({ short: ['e5ad7aa', 'a8fd7da8', latestRelease], full: releases.slice(2) }),
)("a store's log of release %s replays to the same state", (release, context) =>
  replayStoreLog(context, release),
);
