/**
 * The options whose misspellings have been rejected since their call was first released. This list
 * is frozen: a name added here would reject option objects that work today.
 */
const call = 'signal timeoutMs';
const write = `${call} holding`;
const range = 'key prefix from to';
const store = 'timeoutMs sessionTtlMs';

const releasedCalls = Object.values({
  read: call,
  write,
  put: `${write} ttlMs keepMs`,
  deleteAll: `${write} ${range}`,
  entries: `${call} ${range} limit reverse revision`,
  watch: `${range} signal after`,
  setting: `${call} initial`,
  limit: `${call} points perMs cost`,
  lead: 'signal',
  lock: 'signal waitMs',
  once: 'signal waitMs keepMs',
  schedule: 'timeZone missed attempts signal',
  queue: 'visibilityMs attempts retryMs',
  push: `${write} delayMs`,
  work: 'concurrency signal',
  close: 'graceMs',
  memoryStore: `${store} startAt`,
  connectStore: 'endpoints client name',
  connectToServers: `${store} endpoints name tls user logger`,
  connectToMembers: `${store} client name logger`,
  connectOperator: `${store} endpoints tls user client logger`,
  openStore:
    `${store} historyMs name dataDir peers join replaceLostDisk discovery deadMembers ` +
    'clusterToken listen listenAlso advertise moves admits changesFromOutside tags secret tls ' +
    'service logger requestTimeoutMs slowRequestMs signal repair tickMs settings',
  settings:
    'tickMs electionTicks heartbeatTicks quiesceAfterTicks snapshotAfterBytes ' +
    'snapshotBytesPerSecondMax keptEntries keptBytes entryBytesMax hashCheckEntries ' +
    'hashCheckMs spreadLeadersMs replica peers handOverMsMax callMsMax replaceAfterMs log',
  logSettings:
    'segmentBytes firstSegmentBytes batchBytesMax cacheBytesMax readBackBytesMax ' +
    'reserveBytes groupsMax spareSegmentsMax repair',
  replicaSettings: 'pendingProposalsMax pendingReadsMax applyBytesPerTurnMax batchBytesMax',
  peerSettings:
    'frameBytesMax queueBytesMax queueMessagesMax pingAfterMs silenceMsMax handshakeMsMax ' +
    'dialBackoffMsMin dialBackoffMsMax callsMax callsInMax strangersMax guestsMax ' +
    'guestCallsInMax guestIdleMsMax',
  adapters: 'prefix',
  expressSession: 'prefix ttlMs',
  nodeCron: 'prefix keepMs',
  unstorage: 'prefix ttl watchFailed',
  consoleListener: 'store member kv authorize hostNames',
})
  .map((names) => names.split(' '))
  .sort((a, b) => b.length - a.length);

/**
 * The options that a call had when it was released. Options are only ever added, so that is the
 * largest released set whose names are all in `known`.
 */
export function releasedNames(known: object): readonly string[] {
  return releasedCalls.find((names) => names.every((name) => Object.hasOwn(known, name))) ?? [];
}
