/**
 * The sentences of the safety arguments, each with its guard and a test that fails without that guard.
 * catalogue.test.ts checks that all three exist, and removal.soak.test.ts that the test does fail.
 */

export interface Guard {
  /** The file whose comments make the argument, below `src/`. */
  readonly argument: string;
  /** Words from the sentence. */
  readonly says: string;
  /** The guard's file below `src/`, a piece of its text, and what replaces that to remove the guard. */
  readonly removal: readonly [file: string, find: string, replace: string];
  /** The test's file, and words from its name. */
  readonly test: readonly [file: string, name: string];
}

type Row = [says: string, removal: Guard['removal'], test: Guard['test']];

const argument = (file: string, rows: readonly Row[]): Guard[] =>
  rows.map(([says, removal, test]) => ({ argument: file, says, removal, test }));
const testIn = (file: string) => (name: string) => [file, name] as const;
const codeIn =
  (file: string) =>
  (find: string, replace = '') =>
    [`${file}.ts`, find, replace] as const;

const safety = testIn('test/cluster/failures/safety.ci.test.ts');
const recovery = testIn('test/cluster/recovery/auto-recovery.ci.test.ts');
const failures = testIn('test/cluster/failures/failures.ci.test.ts');
const finishing = testIn('test/cluster/recovery/finishing-recovery.ci.test.ts');
const leaseTest = testIn('src/cluster/lease/lease.test.ts');
const changesTest = testIn('src/cluster/record/record-changes.test.ts');
const rolesTest = testIn('src/cluster/roles/role-plan.test.ts');

const changes = codeIn('cluster/record/record-changes');
const roles = codeIn('cluster/roles/role-plan');
const holder = codeIn('cluster/lease/lease-holder');
const leaseRules = codeIn('cluster/lease/lease');
const share = codeIn('cluster/lease/lease-share');
const gate = codeIn('store/backends/lease-gate');
const messages = codeIn('engine/messages');
const sealing = codeIn('cluster/backup/sealing');
const flusher = codeIn('cluster/backup/flusher');

const lease = argument('cluster/lease/lease.ts', [
  [
    'knows that it needs the lease before the record has one',
    roles(' && members.every(({ report }) => report?.revision === roles.revision)'),
    rolesTest('the lease leaves the record'),
  ],
  [
    'needs it until the record has none',
    roles('const endsLease = roles.isLeased === true && !isLeased', 'const endsLease = false'),
    rolesTest('the lease leaves the record'),
  ],
  [
    'Only a leader that has just confirmed its quorum renews',
    holder('await member.confirmQuorum();'),
    safety('lost its quorum without knowing it'),
  ],
  [
    'It counts the lease from before its request',
    holder('const untilMs = fromMs +', 'const untilMs = member.nowMs() +'),
    safety('ends a tenth early'),
  ],
  [
    'a member counts its share from before its own request',
    share('untilMs: sentMs + grant.forMs', 'untilMs: member.nowMs() + grant.forMs'),
    safety('however late the response'),
  ],
  [
    'Both end early',
    holder('terms.durationMs * (1 - margin);', 'terms.durationMs;'),
    safety('ends a tenth early'),
  ],
  [
    'checked against that share before it starts',
    gate('check(false, ttlMsOf(input));'),
    safety('is checked before a call starts'),
  ],
  [
    'again before it responds',
    gate("check(kind !== 'read', ttlMsOf(result));"),
    safety('is checked again before a call responds'),
  ],
  [
    'counts from after it read a renewal',
    codeIn('cluster/recovery/auto-recovery')(
      'const { ports, records, logger, stop } = this.#init;',
      'const { records, logger, stop } = this.#init; const sentMs = this.#init.ports.clock.monotonicMs(); const ports = { clock: { monotonicMs: () => sentMs } };',
    ),
    safety('is watched from after the read'),
  ],
  [
    'a compare-and-swap that fails if there was another',
    changes(' || !hasSameLease(found, watched)'),
    changesTest('revoked only if it was not renewed'),
  ],
  [
    'no renewal succeeds after that',
    changes(" && recordState(record) !== 'recovering'"),
    changesTest('succeeds only while the cluster owns the record'),
  ],
  [
    'only under a lease that records at least its TTL',
    share('if (sessionTtlMs === 0) return undefined;', 'return undefined;'),
    recovery('covers a long session'),
  ],
  [
    'a new lease covers the sessions that exist',
    holder('if (isFirst) this.#cover(await this.#init.longestSessionMs());'),
    recovery('covers a long session'),
  ],
  [
    'ends the sessions that it restored',
    codeIn('cluster/replica/store-replica')('await store.endRestoredSessions();', ';'),
    safety('leaves no restored session alive'),
  ],
  [
    'grants none until that TTL has passed too',
    holder('isHeld ? 0 : '),
    recovery('covers a long session'),
  ],
  [
    'Shorter terms are recorded only once',
    codeIn('cluster/lease/lease')('steadyMs >= found.durationMs + found.sessionTtlMs', 'true'),
    recovery('records shorter terms only once'),
  ],
  [
    'between consecutive successful reads',
    leaseRules('watch.failures > 0 ? 0 : '),
    leaseTest('a failed read costs'),
  ],
  [
    'of that renewal, also across restarts',
    codeIn('cluster/lease/saved-wait')('key === keyOf(record) && '),
    finishing('an earlier renewal'),
  ],
  [
    'after a restart',
    leaseRules('Math.min(savedMs, durationMs - graceMs)', 'savedMs'),
    leaseTest('after a restart'),
  ],
  [
    'a bucket outage it gets time to renew',
    leaseRules('Math.min(watch.watchedMs, keptMsMax)', 'watch.watchedMs'),
    leaseTest('after an outage'),
  ],
  [
    'a failed revocation resets the total',
    codeIn('cluster/recovery/auto-recovery')('await this.#saved.clear();'),
    testIn('src/cluster/recovery/auto-recovery.test.ts')('a failed revocation'),
  ],
  [
    'the lease expires by whichever clock has advanced more',
    holder(
      'new LeaseClock(clock,',
      'new LeaseClock({ monotonicMs: () => member.nowMs(), wallMs: () => member.nowMs() },',
    ),
    finishing('serves nothing until'),
  ],
  [
    'so does each share',
    share('if (this.#leaseClock.nowMs() >=', 'if (member.nowMs() >='),
    finishing('serves nothing until'),
  ],
  [
    'Only elapsed time counts',
    codeIn('cluster/recovery/auto-recovery')('ports.clock.monotonicMs()', 'ports.clock.wallMs()'),
    safety('does not expire when a wall clock jumps'),
  ],
]);

const takeover = argument('cluster/record/takeover.ts', [
  [
    'only after each group has proven',
    codeIn('cluster/roles/coordinator')(
      'this.#host.member.system.groups.every(({ id }) => proven.has(id)) &&',
    ),
    safety('named only after every group has adopted them'),
  ],
  [
    'A group that is created later starts with the same voters',
    codeIn('engine/cluster/system-machine')(
      'this.roles?.voters ?? command.voters',
      'command.voters',
    ),
    safety('a group that is created later'),
  ],
  [
    'the record drops every member that could be outside a quorum',
    roles('from.length + to.length - common.length <= 2 ? common : []', 'common'),
    rolesTest('dropped from the record before there are three'),
  ],
  [
    "The same write raises the record's revision",
    changes('revision: assigned.revision + 1,'),
    changesTest('a release defeats delayed writes'),
  ],
  [
    'a delayed attempt to name the old voters fails',
    changes('if (found.revision > revision) return undefined;'),
    changesTest('a release defeats delayed writes'),
  ],
  [
    'only after the previous change has settled',
    roles('!isSettled || !names(record, current[0]!)', '!names(record, current[0]!)'),
    rolesTest('only a named and settled one'),
  ],
  [
    'leaves only the winner named',
    changes('pair: undefined,\n    sole: by', 'sole: by'),
    changesTest('a takeover blocks the other voter'),
  ],
  [
    'none that the record has dropped',
    changes('!names(found, by) || (found.sole !== by && !names(found, evicted))', 'false'),
    changesTest('a release defeats delayed writes'),
  ],
  [
    "drops the other's messages",
    messages(' || this.standIn.replaces(message.from)'),
    safety('exchange no Raft message'),
  ],
  [
    'The loser cannot commit without the winner',
    codeIn('cluster/record/record-keeper')(
      'await this.update((found) => takenOver(',
      'member.standInFor(evicted); await this.update((found) => takenOver(',
    ),
    failures('let only one side of a partition continue'),
  ],
  [
    'needs a message that the winner sent after the read began',
    messages('return this.standIn.take(replica, message);', 'this.standIn.take(replica, message);'),
    safety('exchange no Raft message'),
  ],
  [
    'goes on with the loser as in ordinary Raft until it reads the record',
    codeIn('cluster/record/record-keeper')(
      'takeover?.by !== member.id ||',
      'takeover?.by !== member.id || this.#partner === undefined ||',
    ),
    safety('finish a takeover although the loser is back'),
  ],
  [
    'the takeover in the record blocks every release',
    changes(
      'if (!isOwn(found, assigned.clusterId) || found.takeover !== undefined)',
      'if (!isOwn(found, assigned.clusterId))',
    ),
    changesTest('a takeover blocks the other voter'),
  ],
  [
    'has lost part of its log',
    codeIn('cluster/member/member-control')(' && !isSuspect'),
    safety('a log that has lost its tail'),
  ],
  [
    'never claims a takeover',
    codeIn('cluster/record/takeover')('view.isIntact && '),
    testIn('src/cluster/record/takeover.test.ts')('has diverged or lost part of a log'),
  ],
]);

const seal = argument('cluster/backup/sealing.ts', [
  [
    'The only voter stops appending',
    sealing('while (!member.freezeWrites())', 'while (false)'),
    safety('acknowledges no write that the sealed backup lacks'),
  ],
  [
    'It uploads the tail',
    codeIn('cluster/member/manager')('await archiver.finish(', 'true ? [] : archiver.finish('),
    safety('acknowledges no write that the sealed backup lacks'),
  ],
  [
    'marks its directory, so that a restart must claim a new epoch',
    sealing('await directory.markSealed(', 'void ('),
    failures('logs an error if the final backup fails'),
  ],
  [
    'It stops serving, reads included',
    sealing('member.afterStop(() => seal(init, backup)', 'await (seal(init, backup)'),
    safety('has stopped serving when it seals'),
  ],
]);

const flush = [
  ...argument('cluster/backup/flusher.ts', [
    [
      'a read barrier',
      flusher('await this.#member.awaitWrites();'),
      safety('while the uploader lacks'),
    ],
    [
      'an upload that begins after it',
      flusher('this.#started + 1;', 'this.#started + (this.#running ? 0 : 1);'),
      safety('an upload that began before the call'),
    ],
  ]),
  ...argument('cluster/recovery/auto-recovery.ts', [
    [
      'Revoke the lease, so that the cluster never serves again',
      changes('if (loss !== undefined && !hasExpired) return undefined;'),
      changesTest('an automatic one needs the revocation'),
    ],
    [
      'Fence its backup',
      codeIn('cluster/recovery/auto-recovery')('await fenceArchive(', 'void ('),
      safety('cannot complete in a cluster that is being recovered'),
    ],
  ]),
];

export const guards: readonly Guard[] = [...lease, ...takeover, ...seal, ...flush];
