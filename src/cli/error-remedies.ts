/**
 * What to do about each error: one sentence for `quorate explain` and for the reference page.
 * Length: one table, which is easier to read in one piece.
 */
import { type ErrorCode, errorCodes } from '../base/errors.ts';
import { etcdErrorCodes } from '../base/etcd-error-codes.ts';

const fixRequest = 'Fix the request; retrying it unchanged will fail again.';
const retryLater =
  'Retry after a short delay. If `maybeApplied` is true, use a session or an idempotency key.';
const checkMajority = 'If it persists, check that a majority of the members is up.';
const backOff = 'Retry with backoff, and reduce the number of concurrent requests.';
const usePermittedUser = 'Use a user that has the permission.';
const fixDisk = 'Check the disk and the system log, then restart the member.';
const replaceMember = 'Remove the member, and add it again with an empty directory.';
const fixRejectedMember = 'Fix the configuration of the rejected member.';

export const errorRemedies: Readonly<Partial<Record<ErrorCode, string>>> = {
  'command-failed':
    'Check the message and `cause`. For expected errors, throw a `Refusal` with your own code.',
  'bucket-failed': "If it persists, check the bucket's endpoint and the network.",
  'bucket-rejected':
    "Check the bucket's name, region and credentials. It needs get, put, list and delete permissions, and conditional writes.",
  'cluster-restored': 'Restart the process.',
  'writes-lost': 'Read what is there, repeat what is missing, and flush again.',
  'key-not-provided': fixRequest,
  'key-not-found': 'Read again: the key was deleted, or never written.',
  'value-provided': fixRequest,
  'lease-provided': fixRequest,
  'too-many-operations':
    'Split the transaction or batch. For the etcd API, a server can raise `--max-txn-ops`.',
  'duplicate-key': 'Write each key at most once in a transaction.',
  'invalid-sort-option': fixRequest,
  'invalid-client-api-version': 'Use an etcd v3 client.',
  'invalid-peer-urls': 'Use URLs such as http://10.0.0.1:2380.',
  'request-too-large':
    'Send smaller requests. An embedded store takes 6 MiB; on a server, raise `--max-request-bytes`.',
  'user-name-empty': fixRequest,
  'role-name-empty': fixRequest,
  'authentication-failed': 'Check the name and the password.',
  'permission-not-given': fixRequest,
  'invalid-auth-management': fixRequest,
  'auth-revision-old': 'Log in again: permissions have changed.',
  'wrong-downgrade-version-format': 'Give the version as MAJOR.MINOR.',
  'invalid-downgrade-version': 'Specify a supported target version.',
  compacted: 'Read the current state, and resume from its revision.',
  'future-revision': 'Request a revision no higher than the current one.',
  'lease-ttl-too-large': 'Request a TTL of at most 9,000,000,000 seconds.',
  'no-space':
    'Delete data or free disk space. An embedded store then recovers by itself, or with a higher `quotaBytes`. On a server, compact and defragment, or raise `--quota-backend-bytes`.',
  'too-many-requests': backOff,
  'lease-not-found': 'The lease expired or was revoked: grant a new one, and write its keys again.',
  'lease-exists': 'Let the server choose the id.',
  'member-not-found': 'List the members: it may have been removed.',
  'member-id-exists': 'Check the member list: the member already exists.',
  'peer-urls-exist': 'Check the member list: another member already uses that address.',
  'not-enough-started-members':
    'Start the members that are down first, then change the membership.',
  'not-a-learner': 'No action is needed: the member is already a voter.',
  'learner-not-ready': 'Wait until the learner has caught up, then promote it.',
  'too-many-learners':
    'Promote or remove a learner first. On a server, you can also raise `--max-learners`.',
  'cluster-id-mismatch': 'Check the endpoints: they belong to different clusters.',
  'root-user-missing': 'Add a user named root before enabling authentication.',
  'root-role-missing': 'Grant the user root the role root.',
  'user-exists': 'Use the existing user, or choose another name.',
  'user-not-found': 'Add the user first.',
  'role-exists': 'Use the existing role, or choose another name.',
  'role-not-found': 'Add the role first.',
  'role-not-granted': 'No action is needed: the user does not have the role.',
  'permission-not-granted': 'No action is needed: the role does not have the permission.',
  'auth-not-enabled': 'Enable authentication first, or connect without credentials.',
  'not-leader': retryLater,
  'not-capable': 'Upgrade all members: an older one does not support the request.',
  'learner-unsupported': 'Send the request to a voting member.',
  'bad-leader-transferee': 'Specify a voting member that is up.',
  'access-denied': usePermittedUser,
  'invalid-auth-token': 'Log in again: the token is invalid or has expired.',
  'corrupt-cluster': 'Replace the member that raised the CORRUPT alarm, then run `alarm disarm`.',
  'watch-canceled': 'Watch again from the revision after the last one seen.',
  'request-canceled': 'No action is needed: the client cancelled the request.',
  'leader-changed': retryLater,
  'server-stopped': 'Send the request to another member.',
  'request-timed-out': checkMajority,
  'request-timed-out-leader-failure': retryLater,
  'request-timed-out-connection-lost': retryLater,
  'request-timed-out-apply-slow': backOff,
  'unhealthy-cluster': checkMajority,
  'election-no-leader': 'Campaign, or wait until a leader is elected.',
  'election-not-leader': 'Campaign again: leadership was lost.',
  'election-leader-missing': fixRequest,
  'lock-session-expired': 'Take the lock again with a new lease.',
  'negative-watch-revision': fixRequest,
  'empty-watch-range': fixRequest,
  'duplicate-watch-id': 'Let the server choose the id.',
  'too-many-watches': 'Open another stream, or watch a range instead of single keys.',
  'too-many-attempts': 'Wait a moment, and check the password.',
  'invalid-config': 'Correct the setting that the message names.',
  'malformed-message': 'Make sure that only cluster members connect to the peer port.',
  'unknown-sender': 'Check the peer addresses: two of them may be swapped.',
  'out-of-range': fixRequest,
  'invalid-input': fixRequest,
  'unknown-command': 'Check the name, and that all members run a version that has it.',
  'unsupported-value':
    'Give the store what its format takes: JSON, text or bytes. State machines also take Map, Set, bigint and Date, and the results of steps the first three.',
  'value-too-large': 'Split the value, or store it elsewhere and replicate a reference to it.',
  'read-only':
    'Change the state in a command, and call the store outside of it. After changing a value, `set()` it. Await everything that writes.',
  'plain-state-too-large': 'Move growing data into a `map()`, `list()` or `set()`.',
  'changes-compacted': 'Read changes faster, or raise `changesKeptMax`.',
  'version-not-active': 'Upgrade the remaining members.',
  'machine-too-old': 'Run the newer release of the program on this member.',
  'machine-too-new':
    'First upgrade to a release of your program that still lists the earlier version in `from`.',
  'entry-too-large': 'Split the command.',
  'rpc-failed': 'Read `details.status` and the message of the server.',
  'rpc-unavailable': retryLater,
  'gossip-values-full':
    'On all members, raise `values.entriesMax` or `values.bytesMax`, or lower `values.tombstoneMs`: a deleted key counts until its tombstone expires.',
  'gossip-value-too-large': 'Share a smaller value, or a reference to the data.',
  'gossip-snapshot-damaged': 'Delete the snapshot file, and join with an address.',
  'gossip-join-failed': 'Check the addresses in `details.failures`, and the key.',
  'gossip-name-conflict': 'Give each member a unique name.',
  'insecure-listener': 'Set TLS or a secret, or listen on 127.0.0.1.',
  'gossip-slow-consumer':
    'Read the current state, subscribe again from there, and consume changes faster.',
  'no-leader': checkMajority,
  transferring: retryLater,
  'over-quota': 'Back off, or make room under the limit that the message names.',
  'unsafe-change':
    'Wait for the previous membership change, and restart or remove unreachable members first.',
  'forwarding-disabled': 'Send the request to the leader, or enable request forwarding.',
  'leadership-lost': retryLater,
  timeout: checkMajority,
  'name-taken': 'Choose another name, or remove the old member of that name first.',
  'ambiguous-member': 'Use a unique name, or the id that the message shows.',
  'unknown-member': 'List the members, and check the id or name.',
  'connection-lost': retryLater,
  unreachable: 'Check that the other member runs, and that its address can be reached from here.',
  'too-many-calls': backOff,
  'message-too-large': 'Send smaller messages.',
  'peer-failed':
    "Read the message and that member's log. If the message names an unknown code, upgrade this process.",
  'wrong-cluster': `${fixRejectedMember} Its directory, or an address, belongs to another cluster.`,
  'wrong-member': `${fixRejectedMember} An address or a certificate belongs to another member.`,
  'removed-member':
    'Add it again with an empty directory. A server also needs `--initial-cluster-state existing`.',
  'wrong-secret': 'Give all members the same secret.',
  'version-mismatch':
    'Use compatible releases. Processes that share a directory need the same one.',
  'unknown-group': 'Check the name; on a member, open the group first.',
  'duplicate-member':
    'Keep the process that is still running. Start this one with an empty directory and its own name.',
  'wrong-incarnation': replaceMember,
  'group-open': 'Reuse that group.',
  closing: 'Make no calls after `close()`. A client can send the request to another member.',
  'snapshot-damaged': "Use another snapshot. If a member's own is corrupt, replace that member.",
  'link-damaged': 'Copy the complete link.',
  'recording-damaged': 'Use the unmodified file, or record again.',
  'backup-damaged': 'Use another backup.',
  'wrong-machine':
    'With `store.machine()`, give the field of the new kind another name, and list dropped fields in `retired`. Open a group with the machine that it was created with: to rename or remove a command or a state field, give that a new version.',
  'group-exists': 'Restore under another name, or delete the group first.',
  'restore-unfinished': 'Delete the group, and restore it again.',
  'unknown-transfer': 'No action is needed: the transfer restarts automatically.',
  'not-a-member': 'Check the path.',
  'replica-diverged':
    'Roll the code back: a changed command needs a new `version`. Start a quarantined member with `repair`.',
  'machine-failed': 'Fix what the message describes, then restart.',
  'member-failed': 'Restart the member, and report the message: this is a bug in Quorate.',
  aborted: 'For a write, check `maybeApplied`.',
  'not-a-voter': 'Specify a voting member.',
  'session-expired': 'Read the state, then start a new session.',
  'answer-not-kept': 'Do not repeat the work. Read the state that it wrote instead.',
  'invalid-name': fixRequest,
  'group-deleted': 'Open the group again to create a new, empty group with that name.',
  'stale-term': 'Stop the leader-only work.',
  removed: 'Stop the member, or add it again with an empty directory.',
  'lock-taken': 'Retry later, or raise `waitMs`.',
  'lock-lost': 'Stop the work that the lock protects. Acquire the lock again to continue.',
  'outcome-unknown': 'Read the state to find out.',
  'native-store-required':
    'Use Quorate members, and upgrade all of them. Run `quorate finalize` if the store is older than 0.3.',
  'session-conflict': 'Repeat the request, or call `session.reload()` before changing the session.',
  'subscriber-behind':
    'Subscribe again from `details.oldestOffset - 1`, or raise the retention of the topic.',
  'store-overloaded': 'Await earlier calls before making more, or raise `pendingBytesMax`.',
  'workflow-mismatch':
    'Restore the code, or guard the change with `run.patched()`, then `retry(id)`.',
  'step-limit': 'Store large data under a key, and continue long loops with `run.continueAsNew()`.',
  'output-too-large': 'Store large data elsewhere, and write a reference.',
  'item-not-found': 'Check the id, or raise `keepCompleted` or `keepOutput`.',
  'job-not-scheduled': 'Check the name, and start an instance that calls `schedule()` for it.',
  'item-exists': "Use another id, `discard(id)` a finished item, or pass `ifExists: 'replace'`.",
  'tenant-full': 'Push again once some of its items have finished, or raise its `sizeMax`.',
  'item-failed': 'Fix the cause and call `retry(id)`.',
  'item-cancelled': 'Stop working on it, or push a new item.',
  'reserved-key': 'Choose another key.',
  'unsupported-platform':
    'Install dependencies on the target platform, including optional ones. Linux needs glibc 2.34 or newer, or musl.',
  'disk-failed': fixDisk,
  'disk-sync-failed': fixDisk,
  'disk-full': 'Free disk space, and restart the member if it has stopped.',
  'short-write': 'Free disk space, and restart the member.',
  'file-not-found': 'Check the path.',
  'file-exists': 'Choose another path, or move the existing file.',
  'file-in-use': 'Close the program that has the file open.',
  'file-too-large': 'Check that it is the right file.',
  'directory-not-empty': 'Choose an empty directory.',
  'directory-locked': 'Stop that process, use another directory, or set `share` on both stores.',
  'permission-denied': 'Grant the user running this process access to the file or port.',
  'too-many-files': 'Raise the limit of open files (`ulimit -n`).',
  'address-in-use': 'Stop the process that uses the port, or choose another port.',
  'address-unavailable':
    'Listen on an address of this machine, or on 0.0.0.0, and advertise the external address.',
  'name-not-resolved':
    'Check the host name and the DNS server. The name is resolved again on every attempt.',
  'host-unreachable': 'Check the address, routes and firewalls.',
  'connection-refused': 'Start the server, or correct the port.',
  'connection-reset': retryLater,
  'connection-timeout': 'Check that the other side runs, and that no firewall drops the packets.',
  'handshake-timeout': 'Check that the peer uses TLS on that port.',
  'tls-failed':
    'Check the CA, host names and validity period of the certificate named in the message.',
  'too-many-connections': 'Close connections that are not needed, or raise the limit.',
  'send-buffer-full': 'Consume responses faster, or request less data at a time.',
  'packet-too-large': 'Send smaller messages.',
  'store-damaged':
    'A member with peers fetches its state from them. Restore a single-member cluster from a backup.',
  'log-damaged': 'Start the member with `repair`, while the others have a majority without it.',
  'vote-damaged': 'Start the member with `repair`, while the others have a majority without it.',
  'identity-damaged': replaceMember,
  'quarantine-damaged': replaceMember,
  'wrong-directory': 'Check `dataDir`.',
  'format-too-new': 'Run the newer release that wrote the file.',
  'socket-failed': retryLater,
  'gossip-too-large': 'Send a smaller payload.',
  'gossip-overloaded': 'Retry with backoff.',
  'gossip-stopped': 'If the agent should still be running, open it again.',
  'gossip-unknown': 'List the members, and check the name.',
};

/** The input of scripts/error-reference.mjs. */
export const documentedErrors = {
  codes: errorCodes,
  etcdCodes: Object.keys(etcdErrorCodes),
  remedies: errorRemedies,
  genericRemedies: [fixRequest, retryLater, backOff],
};
