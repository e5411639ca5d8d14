/** Tells which waits may start on a leader that has not yet applied a completed write. */

import { has } from '../../base/prototypes.ts';
import { callShape, decodeMessage, messageKinds } from '../../primitives/native/protocol.ts';
import { rulesByName } from '../../primitives/native/rule-table.ts';
import { waitsShape } from '../../primitives/native/wait-protocol.ts';

function isHint(call: unknown): boolean {
  const rule = callShape(call) ? rulesByName.get(call[0]) : undefined;
  return rule !== undefined && has(rule, 'isHint') && rule.isHint === true;
}

/** @throws QuorateError `malformed-message` */
export function toleratesStaleState(request: Uint8Array): boolean {
  if (request[0] !== messageKinds.waits) return false;
  const { added } = decodeMessage(request, waitsShape).header;
  return added.every(([, call]) => isHint(call));
}
