/** Tells which waits may start on a leader that has not yet applied a completed write. */
import { callShape, decodeMessage, messageKinds } from '../../primitives/native/protocol.ts';
import { waitsShape } from '../../primitives/native/wait-protocol.ts';
import { whenFinished } from '../../primitives/queue/inspect.ts';
import { whenReady, whenRegularReady } from '../../primitives/queue/work.ts';

/** Their result only prompts the client to claim or read, so a needless one is harmless. */
const hints: ReadonlySet<string> = new Set([
  whenReady.name,
  whenRegularReady.name,
  whenFinished.name,
]);

/** @throws QuorateError `malformed-message` */
export function toleratesStaleState(request: Uint8Array): boolean {
  if (request[0] !== messageKinds.waits) return false;
  const { added } = decodeMessage(request, waitsShape).header;
  return added.every(([, call]) => callShape(call) && hints.has(call[0]));
}
