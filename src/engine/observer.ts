/**
 * A hook for tracing Raft step by step. An observer must not modify anything or throw. Without one,
 * the cost is a single comparison.
 */
import type { AppendTask } from '../raft/input.ts';
import type { Message } from '../raft/message.ts';
import type { Replica } from './group/replica.ts';
import type { GroupId } from './ids.ts';

export interface EngineObserver {
  /** A message is being sent to another member. */
  sent(group: GroupId, message: Message): void;
  /** A message has arrived and is about to be processed. */
  received(group: GroupId, message: Message): void;
  /** Entries, or a new term, vote or commit index, are being written to the log. */
  appending(group: GroupId, task: AppendTask): void;
  /** The replica's role or leader has changed. */
  led(replica: Replica): void;
  /** A configuration was applied. */
  configured(replica: Replica): void;
  /** A replica's turn has ended: it may have committed or applied more. */
  turned(replica: Replica): void;
}
