/** Rolling upgrades from each release, with a rollback midway where the release supports one. */
import { test } from 'vitest';
import { releases } from './released.ts';
import { upgradeEmbedded } from './upgrade-embedded.ts';
import { upgradeServers } from './upgrade-servers.ts';
import { upgradeStores } from './upgrade-stores.ts';

test.for(releases)('embedded members of release %s roll back and upgrade', (release, context) =>
  upgradeEmbedded(context, release, 'long'),
);

test.for(releases)('servers of release %s roll back and upgrade', (release, context) =>
  upgradeServers(context, release, 'long'),
);

test.for(releases.slice(2))('stores of release %s roll back and upgrade', (release, context) =>
  upgradeStores(context, release, 'long'),
);
