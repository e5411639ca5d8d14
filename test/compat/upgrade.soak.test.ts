/** Rolling upgrades from the latest release, with a rollback midway. */
import { test } from 'vitest';
import { upgradeEmbedded } from './upgrade-embedded.ts';
import { upgradeServers } from './upgrade-servers.ts';
import { upgradeStores } from './upgrade-stores.ts';

test('embedded members roll back and upgrade', (context) => upgradeEmbedded(context, 'long'));

test('servers roll back and upgrade', (context) => upgradeServers(context, 'long'));

test('stores roll back and upgrade', (context) => upgradeStores(context, 'long'));
