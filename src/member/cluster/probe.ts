/** Checks that another member responds now. An open connection doesn't prove that: it may be paused. */
import { releaseOf } from '../../base/behaviours.ts';
import { parseJson } from '../../base/json.ts';
import { callKinds, encodeGroupCall } from '../../engine/call-kinds.ts';
import type { Engine } from '../../engine/engine.ts';
import { SYSTEM_GROUP } from '../../engine/ids.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import { emptyBytes, type MemberId } from '../../raft/entry.ts';

export interface ProbeHost {
  readonly engine: Engine;
  nowMs(): number;
  after(delayMs: number, callback: () => void): Cancel;
  /** Sends what was queued on the peer connections. */
  wake(): void;
}

/** Resolves to the faults that the member reports, or to undefined if it doesn't respond in time. */
export function probeMember(
  host: ProbeHost,
  member: MemberId,
  timeoutMs: number,
): Promise<readonly string[] | undefined> {
  const { peers } = host.engine;
  const reportsFaults = peers.allKnow([member], releaseOf('member-checks'));
  const request = reportsFaults
    ? { kind: callKinds.faults, payload: emptyBytes }
    : { kind: callKinds.term, payload: encodeGroupCall(SYSTEM_GROUP) };
  return new Promise((resolve) => {
    // Use a timer too, because this member no longer times out its calls once it has stopped.
    const cancel = host.after(timeoutMs, () => resolve(undefined));
    peers.call(member, { ...request, deadlineMs: host.nowMs() + timeoutMs }, (result) => {
      cancel();
      if (!result.ok) resolve(undefined);
      else if (reportsFaults)
        resolve(parseJson(new TextDecoder().decode(result.value)) as string[]);
      else resolve([]);
    });
    host.wake();
  });
}
