/** Adds an item to a queue, as one of the changes of a write. */
import { queuePrefix } from '../record-keys.ts';
import * as is from '../shape.ts';
import { native, type View } from '../view.ts';
import { KeyLayout } from './key-layout.ts';
import { RecordLayout } from './record-layout.ts';
import { priorityMax } from './start-order.ts';

export const pushShape = is.object({
  queue: is.name,
  id: is.name,
  /** The caller chose the id, so an item with it may exist. Generated ids are unique. */
  chosen: is.optional(is.flag),
  delayMs: is.optional(is.duration),
  priority: is.optional(is.between(-priorityMax, priorityMax)),
  group: is.optional(is.name),
  trace: is.optional(is.text),
});
export type Push = is.Infer<typeof pushShape>;

export function checkPush(view: View, { queue, id, chosen, priority, group }: Push): void {
  if (view.checksAccess) view.authorize('write', `${queuePrefix}${queue}/waiting/${id}`);
  if (chosen) native(view, 'the push option `id`');
  if (priority) native(view, 'the push option `priority`');
  if (group !== undefined) native(view, 'the push option `group`');
}

export function push(view: View, item: Push, body: Uint8Array): void {
  // A generated id starts with the due time, which is all that the key layout needs.
  if (!view.native) return new KeyLayout(view, item.queue).insert(item.id, body);
  const layout = RecordLayout.of(view, item.queue);
  const known = item.chosen ? layout.find(item.id) : layout.get('waiting', item.id);
  if (known === undefined) layout.insert(item, body, item.delayMs ?? 0);
}
