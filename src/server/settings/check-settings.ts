/** Runtime validation of application-supplied settings, for callers without a type checker. */

import { invalid } from '../../base/invalid.ts';
import { type NamesOf, readOptions, wrongValue } from '../../base/known-options.ts';
import { tlsFileNames, tlsProtocolNames } from '../../ports/access-fields.ts';
import type { ServerSettings } from './settings.ts';

const settingNames: NamesOf<ServerSettings> = {
  name: 'text',
  dataDir: 'text',
  store: ['memory', 'disk'],
  listenClient: 'list',
  listenClientHttp: 'list',
  listenPeer: 'list',
  listenMetrics: 'list',
  advertiseClientUrls: 'list',
  advertisePeerUrls: 'list',
  initialCluster: 'list',
  initialClusterState: ['new', 'existing'],
  clusterToken: 'text',
  heartbeatIntervalMs: 'number',
  electionTimeoutMs: 'number',
  clusterWaitMs: 'number',
  quotaBytes: 'number',
  requestBytesMax: 'number',
  txnOperationsMax: 'number',
  streamsMax: 'number',
  learnersMax: 'number',
  slowRequestMs: 'number',
  pingIntervalMsMin: 'number',
  keepAliveIntervalMs: 'number',
  keepAliveTimeoutMs: 'number',
  progressNotifyIntervalMs: 'number',
  authToken: 'text',
  authTokenTtlMs: 'number',
  autoCompaction: 'object',
  strictReconfiguration: 'boolean',
  repair: 'boolean',
  forceNewCluster: 'boolean',
  clientTls: tlsFileNames,
  peerTls: tlsFileNames,
  tlsProtocol: tlsProtocolNames,
  clientAutoTls: 'boolean',
  peerAutoTls: 'boolean',
  autoTlsValidityYears: 'number',
  hostNames: 'list',
  origins: 'list',
  gateway: 'boolean',
  ui: ['read', 'write', 'off'],
  strictSecurity: 'boolean',
  logLevel: ['debug', 'info', 'warn', 'error'],
  given: 'object',
  warnings: 'list',
};

/** Required settings, which have no default. */
const needed = {
  restore: ['dataDir', 'initialCluster'],
  server: [
    ...(['dataDir', 'listenClient', 'listenClientHttp', 'listenPeer', 'listenMetrics'] as const),
    ...(['advertiseClientUrls', 'advertisePeerUrls', 'initialCluster', 'hostNames'] as const),
    ...(['electionTimeoutMs', 'authToken', 'warnings'] as const),
  ],
} as const;

const endpointLists = ['listenClient', 'listenClientHttp', 'listenPeer', 'listenMetrics'] as const;

/** @throws QuorateError `invalid-config`, which names the setting */
export function readSettingsObject(
  settings: ServerSettings,
  use: keyof typeof needed,
): ServerSettings {
  settings = readOptions(settings, settingNames);
  const missing = needed[use].find((name) => settings[name] === undefined);
  if (missing !== undefined) {
    throw invalid(
      `the setting \`${missing}\` is missing: create the settings with \`readServerSettings\``,
    );
  }
  for (const name of use === 'server' ? endpointLists : []) {
    const wrong = settings[name].find((each) => Object(each).address === undefined);
    if (wrong === undefined) continue;
    throw wrongValue(`\`${name}\``, wrong, 'an endpoint as returned by `readServerSettings`');
  }
  return settings;
}
