/** Validates an event for a queue item, and converts it to its wire form. */
import { QuorateError } from '../../base/errors.ts';
import type { ItemEvent } from '../../primitives/workflow/events.ts';
import { stepResultSizeMax } from '../../primitives/workflow/journal.ts';
import { escaped, wireName } from '../backends/key-layout.ts';
import { idText, ifGiven, nameOf } from '../items/options.ts';
import { checkedJsonText } from '../values/formats.ts';
import type { EventOptions } from '../writes/write-buffer.ts';

/** @throws QuorateError `invalid-name`, `unsupported-value`, `step-limit` */
export function describeEvent(
  queue: string,
  [id, name, event]: readonly [id: string, name: string, event: unknown],
  options: EventOptions,
): ItemEvent {
  escaped(name);
  const value = checkedJsonText(event);
  if (value.length > stepResultSizeMax) {
    throw new QuorateError(
      'step-limit',
      `event "${name}" has ${value.length} characters of JSON, and the limit is ${stepResultSizeMax}: store it under a key and send the key`,
    );
  }
  const idempotencyKey = ifGiven('idempotencyKey', options.idempotencyKey, nameOf);
  return { queue, id: wireName(idText(id)), name, value, idempotencyKey };
}
