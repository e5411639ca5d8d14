/** Checks that another member responds now. An open connection doesn't prove that: it may be paused. */
import { parseJson } from '../../base/json.ts';
import { callKinds } from '../../engine/call-kinds.ts';
import type { Engine } from '../../engine/engine.ts';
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
  return new Promise((resolve) => {
    // Use a timer too, because this member no longer times out its calls once it has stopped.
    const cancel = host.after(timeoutMs, () => resolve(undefined));
    peers.call(
      member,
      { kind: callKinds.faults, payload: emptyBytes, deadlineMs: host.nowMs() + timeoutMs },
      (result) => {
        cancel();
        resolve(
          result.ok ? (parseJson(new TextDecoder().decode(result.value)) as string[]) : undefined,
        );
      },
    );
    host.wake();
  });
}
