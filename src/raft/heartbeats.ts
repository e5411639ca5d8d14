/** Heartbeats and their responses, which show that leader and followers are alive (§5.2). */
import type { Core } from './core.ts';
import type { Heartbeat, HeartbeatReply } from './message.ts';
import type { Progress } from './progress.ts';
import { confirmRound } from './reads.ts';
import { sendAppend } from './sending.ts';

/** Handles a heartbeat on a follower. */
export function handleHeartbeat(core: Core, { from, commit, round }: Heartbeat): void {
  // After a log loss, the leader's `commit` may refer to entries that are gone.
  if (core.suspicion === undefined) core.log.commitTo(commit);
  core.send({ type: 'heartbeat-reply', from: core.id, to: from, term: core.term, round });
}

/** Handles a heartbeat response on the leader. */
export function handleHeartbeatReply(core: Core, reply: HeartbeatReply, from: Progress): void {
  from.active = true;
  // An empty append is checked and answered like any other, so it finds the same match.
  const isEmpty = core.settings.repeatsProbesEmpty && from.state === 'probe' && from.appendsPaused;
  // In-flight appends may be lost. Send one more to find out, empty if the window is full.
  from.appendsPaused = false;
  if (from.match < core.log.lastIndex() || from.state === 'probe') {
    sendAppend(core, from, { evenIfEmpty: true }, isEmpty);
  }
  if (isEmpty && from.state === 'probe') from.appendsPaused = true;
  confirmRound(core, reply, from);
}
