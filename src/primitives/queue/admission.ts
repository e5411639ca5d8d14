/** Rejects the pushes of a write before it changes anything: for an id that is taken, or a tenant that is full. */
import { QuorateError } from '../../base/errors.ts';
import { type ByteString, toText } from '../byte-string.ts';
import { unescaped } from '../record-keys.ts';
import type { NativeView, View } from '../view.ts';
import { starterOf } from '../workflow/inbox.ts';
import { keptStateOf, keptTenantOf } from './kept-ids.ts';
import type { Push } from './push.ts';
import { isFinished } from './queue-state.ts';
import { RecordLayout } from './record-layout.ts';
import { successorOf } from './successors.ts';
import { limitsOf, sizeOf } from './tenant-state.ts';

/**
 * @param finishesWork they come from work that must be able to finish, so `sizeMax` does not apply
 * @param isSkipped whether the push at this index will not be made
 * @throws QuorateError `item-exists`, `tenant-full`
 */
export function admitPushes(
  view: View,
  pushes: readonly Push[],
  finishesWork: boolean,
  isSkipped?: (at: number) => boolean,
): void {
  if (!view.native) return;
  if (pushes.some(({ ifExists }) => ifExists === 'throw')) rejectDuplicates(view, pushes);
  const involvesTenants = ({ tenant, chosen, queue }: Push): boolean =>
    tenant !== undefined ||
    (chosen === true && RecordLayout.of(view, queue).state.tenancy !== undefined);
  if (!pushes.some(involvesTenants)) return;
  rejectForeignIds(view, pushes);
  if (!finishesWork)
    rejectOverflow(
      view,
      pushes.filter((_, at) => !isSkipped?.(at)),
    );
}

/** For `ifExists: 'throw'`. The id may exist in the queue, or earlier in `pushes`. */
function rejectDuplicates(view: NativeView, pushes: readonly Push[]): void {
  const pushed = new Set<string>();
  for (const { queue, id, ifExists } of pushes) {
    const isRepeated = pushed.has(`${queue}/${id}`);
    pushed.add(`${queue}/${id}`);
    if (ifExists !== 'throw') continue;
    const layout = RecordLayout.of(view, queue);
    if (!isRepeated && (layout.find(id) ?? keptStateOf(layout, id)) === undefined) continue;
    throw new QuorateError(
      'item-exists',
      `queue "${toText(queue)}" already has an item "${toText(id)}": use another id, discard the item, or pass ifExists: 'replace'`,
    );
  }
}

/** Otherwise one tenant's push could be dropped for another's item, replace it, or read its result. */
function rejectForeignIds(view: NativeView, pushes: readonly Push[]): void {
  const holders = new Map<string, ByteString | undefined>();
  for (const { queue, id, tenant, chosen } of pushes) {
    if (!chosen) continue;
    const holder = holders.get(`${queue}/${id}`) ?? holderOf(RecordLayout.of(view, queue), id);
    holders.set(`${queue}/${id}`, tenant);
    if (holder === undefined || holder === tenant) continue;
    throw new QuorateError(
      'item-exists',
      `item "${toText(id)}" of queue "${toText(queue)}" belongs to another tenant: include the tenant in the id`,
    );
  }
}

/** An item from before the queue had tenants has none, but its next run may. */
function holderOf(layout: RecordLayout, id: ByteString): ByteString | undefined {
  const item = layout.find(id);
  if (item === undefined) return keptTenantOf(layout, id);
  return (
    item.tenant ??
    successorOf(layout.view, layout.name, item)?.tenant ??
    starterOf(layout, item)?.push.tenant
  );
}

function rejectOverflow(view: NativeView, pushes: readonly Push[]): void {
  const added = new Map<string, Set<ByteString>>();
  for (const push of pushes) {
    const { queue, id, tenant: name } = push;
    if (name === undefined || push.isScheduled) continue;
    const layout = RecordLayout.of(view, queue);
    const tenant = layout.order.tenants.get(name);
    const { sizeMax } = limitsOf(layout.state.settings, tenant);
    const size = tenant === undefined ? 0 : sizeOf(tenant);
    if (sizeMax === undefined || size + pushes.length <= sizeMax || !addsItem(layout, push))
      continue;
    const ids = added.getOrInsertComputed(`${queue}/${name}`, () => new Set()).add(id);
    if (size + ids.size <= sizeMax) continue;
    const details = {
      queue: unescaped(toText(queue)),
      tenant: unescaped(toText(name)),
      size,
      sizeMax,
    };
    throw new QuorateError(
      'tenant-full',
      `tenant "${details.tenant}" has ${size} unfinished items in queue "${details.queue}", and this push would exceed its sizeMax of ${sizeMax}: push again later, or raise the limit`,
      { details },
    );
  }
}

/** Whether the push gives its tenant one more unfinished item. */
function addsItem(layout: RecordLayout, { id, chosen, ifExists, tenant }: Push): boolean {
  const known = layout.find(id);
  if (known === undefined)
    return !chosen || ifExists !== undefined || keptStateOf(layout, id) === undefined;
  if (isFinished(known.state)) return ifExists !== undefined;
  return ifExists === 'replace' && known.tenant !== tenant;
}
