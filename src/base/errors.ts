/**
 * The class of operational errors, and a table with the meaning and retryability of each stable
 * `code`. The reference page is generated from the table.
 * Length: one table, which is easier to read in one piece.
 */
import { etcdErrorCodes } from './etcd-error-codes.ts';

export const errorCodes = {
  ...etcdErrorCodes,
  'invalid-config': {
    retryable: false,
    meaning: 'A setting is out of range or contradicts another.',
  },
  'malformed-message': {
    retryable: false,
    meaning: 'A message is malformed or violates the protocol.',
  },
  'unknown-sender': {
    retryable: false,
    meaning: 'A message comes from the wrong member, or is meant for another one.',
  },
  'out-of-range': {
    retryable: false,
    meaning:
      'A number is outside its range, such as a counter, an offset, a revision or a rate limit.',
  },
  'invalid-input': {
    retryable: false,
    meaning: 'The input of a command, or a value that is stored, does not match its schema.',
  },
  'unknown-command': { retryable: false, meaning: 'The machine has no such command or query.' },
  'unsupported-value': {
    retryable: false,
    meaning:
      'A value cannot be replicated: a function, a class instance, a cycle, or an invalid key.',
  },
  'value-too-large': { retryable: false, meaning: 'A value is larger than allowed.' },
  'read-only': {
    retryable: false,
    meaning:
      'A write would be lost, or is not allowed here. Only commands may change the state, and they may change only the state and `writes`.',
  },
  'plain-state-too-large': {
    retryable: false,
    meaning: 'The plain values of a state are too large.',
  },
  'command-failed': {
    retryable: false,
    meaning:
      "A group's command threw an error without a code, or returned a promise. It has changed nothing.",
  },
  'changes-compacted': {
    retryable: false,
    meaning:
      'The changes after that index are no longer retained: read the state and continue from there.',
  },
  'version-not-active': {
    retryable: true,
    meaning:
      'That version or command of the state machine is not active yet, because some members do not support it.',
  },
  'machine-too-old': {
    retryable: false,
    meaning: 'The group runs a newer version of the state machine than this program supports.',
  },
  'machine-too-new': {
    retryable: false,
    meaning: 'The group runs a version of the machine that is too old for this program.',
  },
  'entry-too-large': {
    retryable: false,
    meaning: 'A proposal is larger than the largest entry allowed.',
  },
  'rpc-failed': {
    retryable: false,
    meaning:
      'A remote call has ended with a status other than OK; `details.status` is that status.',
  },
  'rpc-unavailable': {
    retryable: true,
    meaning: 'A remote call failed because no server is available at the moment.',
  },
  'gossip-values-full': {
    retryable: true,
    meaning: 'The shared values have reached their entry or byte limit.',
  },
  'gossip-value-too-large': {
    retryable: false,
    meaning: 'A shared value exceeds the size limit.',
  },
  'gossip-snapshot-damaged': {
    retryable: false,
    meaning: 'The snapshot file of the gossip agent is corrupt, or is another kind of file.',
  },
  'gossip-join-failed': {
    retryable: true,
    meaning: 'None of the addresses given could be joined.',
  },
  'gossip-name-conflict': {
    retryable: false,
    meaning:
      'Another member has the same name and is known to the majority, so this agent has stopped.',
  },
  'insecure-listener': {
    retryable: false,
    meaning:
      'Unencrypted traffic on a non-loopback address is not allowed by the security settings.',
  },
  'gossip-slow-consumer': {
    retryable: true,
    meaning: 'A reader of changes, events or responses was too slow and was disconnected.',
  },
  'no-leader': { retryable: true, meaning: 'No leader is known at the moment.' },
  transferring: { retryable: true, meaning: 'A leadership transfer is in progress.' },
  'over-quota': {
    retryable: true,
    meaning: 'Too many requests are pending, or a limit on entries, groups or members is reached.',
  },
  'unsafe-change': {
    retryable: true,
    meaning: 'A membership change would not be safe at the moment.',
  },
  'forwarding-disabled': {
    retryable: true,
    meaning: 'This member is not the leader and does not forward requests.',
  },
  'leadership-lost': {
    retryable: true,
    meaning: 'The leader was replaced before the proposal could be committed.',
  },
  timeout: { retryable: true, meaning: 'There was no response before the deadline.' },
  'name-taken': { retryable: false, meaning: 'Another member has that name.' },
  'ambiguous-member': {
    retryable: false,
    meaning: 'A name or id could refer to more than one member.',
  },
  'unknown-member': {
    retryable: true,
    meaning: 'No member with that id is known.',
  },
  'connection-lost': {
    retryable: true,
    meaning:
      'The connection to another member was lost; whether the request took effect is unknown.',
  },
  unreachable: { retryable: true, meaning: 'There is no connection to that member at the moment.' },
  'too-many-calls': {
    retryable: true,
    meaning: 'Too many calls, or too many bytes, are waiting for that member.',
  },
  'message-too-large': {
    retryable: false,
    meaning: 'A message between members is too large.',
  },
  'peer-failed': {
    retryable: false,
    meaning:
      'A member failed with an unexpected exception, or with an error code that this version does not know.',
  },
  'wrong-cluster': { retryable: false, meaning: 'The other side belongs to another cluster.' },
  'wrong-member': {
    retryable: false,
    meaning: 'The wrong member responded, or its certificate does not match it.',
  },
  'removed-member': {
    retryable: false,
    meaning: 'A member that was removed from the cluster tries to connect.',
  },
  'wrong-secret': {
    retryable: false,
    meaning: 'The two sides have different secrets, or only one side has a secret.',
  },
  'version-mismatch': {
    retryable: false,
    meaning:
      'Two members have no protocol version in common, stored data has an unsupported version, or a call needs newer members.',
  },
  'unknown-group': { retryable: false, meaning: 'There is no group of that id or name.' },
  'duplicate-member': {
    retryable: false,
    meaning: 'Another running process has the same identity, because a data directory was copied.',
  },
  'wrong-incarnation': {
    retryable: false,
    meaning: 'A member came back with a different data directory.',
  },
  'group-open': { retryable: false, meaning: 'The group is already open on this member.' },
  closing: { retryable: true, meaning: 'The member is closing, or has closed.' },
  'snapshot-damaged': {
    retryable: false,
    meaning: 'A snapshot, on disk or in transit, is corrupt or incomplete.',
  },
  'backup-damaged': {
    retryable: false,
    meaning: 'A backup is corrupt or incomplete; nothing was restored from it.',
  },
  'wrong-machine': {
    retryable: false,
    meaning:
      'The state or log belongs to a different state machine: a command is missing, the state fields differ, or a field is stored as another kind.',
  },
  'group-exists': {
    retryable: false,
    meaning: 'A group with that name exists already; a backup can only be restored into a new one.',
  },
  'restore-unfinished': {
    retryable: false,
    meaning: 'Restoring the group was interrupted.',
  },
  'unknown-transfer': { retryable: true, meaning: 'The transfer of a snapshot must start again.' },
  'not-a-member': { retryable: false, meaning: 'The directory does not contain a member.' },
  'replica-diverged': {
    retryable: false,
    meaning:
      'On this member the state of a group differs from the agreed one: its code has changed without a new version, or the machine is not deterministic.',
  },
  'machine-failed': {
    retryable: false,
    meaning: 'A state machine violated its contract, so the member stops.',
  },
  'member-failed': {
    retryable: false,
    meaning: 'An internal invariant was violated, and the member has stopped.',
  },
  aborted: { retryable: true, meaning: 'The caller aborted the request.' },
  'not-a-voter': { retryable: false, meaning: 'Only a voter can take over leadership.' },
  'session-expired': {
    retryable: false,
    meaning:
      "The session has expired, so the command's original outcome is unknown. This attempt was not applied.",
  },
  'answer-not-kept': {
    retryable: false,
    meaning:
      'The work is done, but its result was too large, was not JSON, or is no longer retained.',
  },
  'invalid-name': {
    retryable: false,
    meaning: 'A name is empty, too long, not well-formed, or holds control characters.',
  },
  'group-deleted': {
    retryable: false,
    meaning: 'The group was deleted; its id is never used again.',
  },
  'stale-term': { retryable: false, meaning: 'The term that the proposal requires has passed.' },
  removed: { retryable: false, meaning: 'This member is no longer part of the group.' },
  'lock-taken': {
    retryable: true,
    meaning: 'Another process holds the lock, and the wait timed out.',
  },
  'lock-lost': {
    retryable: true,
    meaning: 'The lock or the leadership was lost, so the write that depends on it was rejected.',
  },
  'outcome-unknown': {
    retryable: false,
    meaning: 'It is no longer known whether a write took effect.',
  },
  'native-store-required': {
    retryable: false,
    meaning: 'The feature is not available on plain etcd, or before an upgrade is finalized.',
  },
  'session-conflict': {
    retryable: false,
    meaning:
      'A web session was not saved, because the request used an outdated copy of it, or outlasted it.',
  },
  'subscriber-behind': {
    retryable: false,
    meaning: 'The next messages for this subscriber are no longer retained.',
  },
  'store-overloaded': {
    retryable: true,
    meaning: 'The pending calls of this store have reached `pendingBytesMax`.',
  },
  'workflow-mismatch': {
    retryable: false,
    meaning: "A workflow's code no longer matches the steps that a run has recorded.",
  },
  'step-limit': {
    retryable: false,
    meaning: 'A run has too many steps or events, or their results are too large.',
  },
  'output-too-large': { retryable: false, meaning: "A job's output would exceed 16 MiB." },
  'item-not-found': {
    retryable: false,
    meaning: 'The queue has no item with this id, or no longer retains it.',
  },
  'job-not-scheduled': { retryable: false, meaning: 'No running instance schedules this job.' },
  'item-exists': { retryable: false, meaning: 'The queue already has an item with this id.' },
  'tenant-full': {
    retryable: false,
    meaning: 'The tenant has its `sizeMax` of unfinished items in the queue.',
  },
  'item-failed': { retryable: false, meaning: 'The item failed on its last attempt.' },
  'item-cancelled': { retryable: false, meaning: 'The item was cancelled.' },
  'reserved-key': {
    retryable: false,
    meaning: 'Keys that begin with `quorate/` are reserved for the store itself.',
  },
  'unsupported-platform': {
    retryable: false,
    meaning: 'This feature needs native code that cannot be loaded, or another runtime.',
  },
  'disk-failed': { retryable: false, meaning: 'The disk reported an error on reading or writing.' },
  'disk-sync-failed': {
    retryable: false,
    meaning:
      'A sync failed, so the content of the file on disk is unknown and the member must stop.',
  },
  'disk-full': {
    retryable: true,
    meaning: 'There is no space left on the volume, or the quota is used up.',
  },
  'short-write': {
    retryable: true,
    meaning: 'Fewer bytes were written than requested, most likely because the disk is full.',
  },
  'file-not-found': { retryable: false, meaning: 'There is no file or directory of that name.' },
  'file-exists': {
    retryable: false,
    meaning: 'There is already a file or directory of that name.',
  },
  'file-in-use': {
    retryable: true,
    meaning: 'The operating system does not allow this operation while the file is open.',
  },
  'file-too-large': { retryable: false, meaning: 'A file exceeds the size limit.' },
  'directory-not-empty': { retryable: false, meaning: 'The directory is not empty.' },
  'directory-locked': {
    retryable: true,
    meaning: 'The directory is locked by another process, or by another member in this process.',
  },
  'permission-denied': {
    retryable: false,
    meaning: 'The operating system does not allow this process to do that.',
  },
  'too-many-files': {
    retryable: true,
    meaning: 'The process or the system has too many open files and sockets.',
  },
  'address-in-use': { retryable: true, meaning: 'The address is already in use.' },
  'address-unavailable': { retryable: false, meaning: 'This machine has no such address.' },
  'name-not-resolved': {
    retryable: true,
    meaning: 'A host name cannot be resolved at the moment.',
  },
  'host-unreachable': { retryable: true, meaning: 'The host cannot be reached at the moment.' },
  'connection-refused': {
    retryable: true,
    meaning: 'The connection was refused: nothing is listening at that address.',
  },
  'connection-reset': {
    retryable: true,
    meaning: 'The connection was closed by the other side or by the network.',
  },
  'connection-timeout': {
    retryable: true,
    meaning: 'The peer did not respond in time: it is slow, down or unreachable.',
  },
  'handshake-timeout': { retryable: true, meaning: 'A TLS handshake took too long.' },
  'tls-failed': {
    retryable: false,
    meaning:
      'The TLS handshake failed because of a certificate, CA, host name, revocation or protocol version.',
  },
  'too-many-connections': {
    retryable: true,
    meaning: 'A listener has reached its limit of connections.',
  },
  'send-buffer-full': {
    retryable: true,
    meaning: 'The other side reads too slowly, and too much data is waiting for it.',
  },
  'packet-too-large': { retryable: false, meaning: "A packet exceeds the network's size limit." },
  'store-damaged': {
    retryable: false,
    meaning: 'The store on disk is corrupt, or is not a store.',
  },
  'log-damaged': {
    retryable: false,
    meaning:
      'The log is corrupt: acknowledged entries cannot be read. With `repair`, a member that has peers starts without them and fetches them from the leader.',
  },
  'vote-damaged': {
    retryable: false,
    meaning: 'The latest votes are lost, so this member could vote twice in one term.',
  },
  'identity-damaged': {
    retryable: false,
    meaning: 'The file that identifies the owner of the directory cannot be read.',
  },
  'quarantine-damaged': {
    retryable: false,
    meaning: 'The file that lists quarantined groups cannot be read.',
  },
  'wrong-directory': {
    retryable: false,
    meaning:
      'A file belongs to another member, another cluster or another incarnation of this member.',
  },
  'format-too-new': {
    retryable: false,
    meaning: 'A file was written by a newer version of this program.',
  },
  'recording-damaged': {
    retryable: false,
    meaning: 'The file is not a cluster recording, or is incomplete.',
  },
  'link-damaged': {
    retryable: false,
    meaning: 'The laboratory link is invalid or truncated.',
  },
  'bucket-failed': {
    retryable: true,
    meaning: "A request to the cluster's bucket failed or timed out.",
  },
  'bucket-rejected': {
    retryable: false,
    meaning: 'The bucket does not exist, denies access, or does not enforce conditional writes.',
  },
  'cluster-restored': {
    retryable: false,
    meaning: 'An operator has restored the store.',
  },
  'writes-lost': {
    retryable: false,
    meaning: 'A recovery may have dropped writes that were not flushed.',
  },
  'socket-failed': { retryable: true, meaning: 'The system reported an error on a socket.' },
  'gossip-too-large': {
    retryable: false,
    meaning: 'An event, query, response or set of tags exceeds the gossip size limit.',
  },
  'gossip-overloaded': {
    retryable: true,
    meaning: 'Too many events or queries are waiting already.',
  },
  'gossip-stopped': {
    retryable: false,
    meaning: 'The gossip member is leaving, has left, or had to shut down.',
  },
  'gossip-unknown': {
    retryable: false,
    meaning: 'There is no such member, or no such query waiting for a response.',
  },
} as const satisfies Record<string, { retryable: boolean; meaning: string }>;

/** The stable code of an operational error. */
export type ErrorCode = keyof typeof errorCodes;

/** Optional properties of an error, besides its code and message. */
export interface ErrorProperties {
  /** True if the operation may have taken effect despite the error. */
  readonly maybeApplied?: boolean;
  /** Machine-readable details, such as the leader's id, the exceeded limit or an offset. */
  readonly details?: Readonly<Record<string, unknown>>;
  readonly cause?: unknown;
}

/**
 * The class of all operational errors.
 *
 * @example
 * ```ts
 * function proposeOrWait(propose: () => void): 'proposed' | 'try later' {
 *   try {
 *     propose();
 *     return 'proposed';
 *   } catch (error) {
 *     if (error instanceof QuorateError && error.retryable) return 'try later';
 *     throw error;
 *   }
 * }
 * ```
 */
export class QuorateError extends Error {
  override readonly name = 'QuorateError';
  readonly code: ErrorCode;
  /** Whether retrying the same request may succeed. */
  readonly retryable: boolean;
  readonly maybeApplied: boolean;
  readonly details: Readonly<Record<string, unknown>>;

  constructor(code: ErrorCode, message: string, properties: ErrorProperties = {}) {
    super(message, properties.cause === undefined ? undefined : { cause: properties.cause });
    this.code = code;
    this.retryable = errorCodes[code].retryable;
    this.maybeApplied = properties.maybeApplied ?? false;
    this.details = (Object.hasOwn(properties, 'details') ? properties.details : undefined) ?? {};
  }
}

/** Marks the errors of every copy of this module, such as the ES module and CommonJS builds. @internal */
export const errorMark = Symbol.for('quorate.QuorateError');
Object.defineProperty(QuorateError.prototype, errorMark, { value: true });
