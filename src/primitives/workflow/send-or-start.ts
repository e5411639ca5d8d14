/**
 * Sends events to an id's run, and starts one if there is none. It is a store operation of its own, and
 * also any write that has both an event and a `replace-finished` push for one id. See `inbox.ts`.
 */

import { assert } from '../../base/assert.ts';
import { checkFence, fenceShape } from '../fence.ts';
import { admitPushes } from '../queue/admission.ts';
import { hasFailedByWaiting } from '../queue/lifecycle.ts';
import { openNativeQueue } from '../queue/open-queue.ts';
import { checkPush, featureOfTraits, type Push, push, pushShape } from '../queue/push.ts';
import { isFinished } from '../queue/queue-state.ts';
import { RecordLayout } from '../queue/record-layout.ts';
import * as is from '../shape.ts';
import { type NativeView, requireBlobs, rule, type View } from '../view.ts';
import {
  checkEvents,
  checkInboxSize,
  deliverEvents,
  eventFields,
  eventSize,
  hasReceived,
  type ItemEvent,
  targetOf,
} from './events.ts';
import { keptEventsOf, setStarter } from './inbox.ts';
import { addEventSize, givesWay } from './journal.ts';
import { ReceivedKeys } from './received-keys.ts';
import { modeAfterTransaction } from './yielding-events.ts';

/** What `sendOrStart()` did: it started a run, sent to an existing one, or found its idempotency key used. */
export type SendOutcome = 'started' | 'sent' | 'repeated';

/** The events of one write for one id. */
export class SendOrStart {
  readonly #view: NativeView;
  readonly #start: Push;
  readonly #body: Uint8Array;
  /** After {@link SendOrStart.check}, only those that the id has not received before. */
  events: ItemEvent[] = [];

  constructor(view: NativeView, start: Push, body: Uint8Array) {
    this.#view = view;
    this.#start = start;
    this.#body = body;
  }

  get #layout(): RecordLayout {
    return RecordLayout.of(this.#view, this.#start.queue);
  }

  /** Adds to `checkEvents` what a finished item passes on. @throws QuorateError `step-limit` */
  check(): void {
    const layout = this.#layout;
    const known = layout.find(this.#start.id);
    if (known === undefined) return;
    const received = new ReceivedKeys(this.events);
    this.events = this.events.filter((event) => !hasReceived(layout, known, event, received));
    if (this.events.length === 0 || !isFinished(known.state)) return;
    const inherited = keptEventsOf(layout, known).filter((event) => !givesWay(event, known));
    const addedSize = this.events.reduce((sum, event) => sum + eventSize(event), 0);
    const count = inherited.length + this.events.length;
    // No run reads these events, so the inbox stays full until somebody starts one.
    const start =
      known.state === 'failed' ? 'retry it' : "push it with ifExists: 'replace-finished'";
    const remedy = `its ${known.state} run holds ${inherited.length} unread ones, so ${start}`;
    checkInboxSize(known.id, count, inherited.reduce(addEventSize, addedSize), remedy);
  }

  /** Whether {@link SendOrStart.start} would start a run. */
  starts(ifFailed: 'replace' | 'wait'): boolean {
    if (this.events.length === 0) return false;
    const known = this.#layout.find(this.#start.id);
    const awaitsRetry =
      known?.state === 'failed' && (ifFailed === 'wait' || hasFailedByWaiting(known));
    return known === undefined || (!awaitsRetry && isFinished(known.state));
  }

  /** Returns whether it has started a run. */
  start(ifFailed: 'replace' | 'wait'): boolean {
    if (!this.starts(ifFailed)) return false;
    push(this.#view, this.#start, this.#body, 'sender');
    return true;
  }

  /** Call it after {@link SendOrStart.start}. */
  send(kind: 'kept' | 'yielding'): void {
    if (this.events.length === 0) return;
    const [view, start] = [this.#view, this.#start];
    const { layout, item } = targetOf(view, this.events[0]!);
    assert(item !== undefined, 'an id has a run once it is started');
    const mode = kind === 'yielding' ? modeAfterTransaction(item) : undefined;
    setStarter(layout, item, { push: start, body: this.#body, delayMs: start.delayMs ?? 0 });
    if (mode !== item.eventMode) item.eventMode = mode;
    deliverEvents(view, this.events, kind);
  }
}

const idOf = ({ queue, id }: Push | ItemEvent): string => `${queue}/${id}`;

/** Tells the sends-or-starts of a write, each by the index of its push, from its plain events. */
export function splitEvents(
  view: View,
  pushes: readonly Push[],
  bodies: readonly Uint8Array[],
  events: readonly ItemEvent[],
): { readonly sends: ReadonlyMap<number, SendOrStart>; readonly plain: readonly ItemEvent[] } {
  const sends = new Map<number, SendOrStart>();
  if (!view.native || !view.has('kept-events')) return { sends, plain: events };
  const targets = new Set(events.map(idOf));
  const byId = new Map<string, SendOrStart>();
  for (const [at, each] of pushes.entries()) {
    const id = idOf(each);
    if (each.ifExists !== 'replace-finished' || !targets.has(id)) continue;
    if (!byId.has(id)) byId.set(id, new SendOrStart(view, each, bodies[at]!));
    sends.set(at, byId.get(id)!);
  }
  const plain: ItemEvent[] = [];
  for (const event of events) (byId.get(idOf(event))?.events ?? plain).push(event);
  return { sends, plain };
}

export const sendOrStart = rule({
  name: 'send-or-start',
  since: 'kept-events',
  args: is.object({ ...eventFields, start: pushShape, holding: is.optional(fenceShape) }),
  needs: ({ start }) => featureOfTraits([start]),
  run(view, args, blobs): SendOutcome {
    const { queue, id } = args;
    const layout = openNativeQueue(view, 'write', queue, 'sendOrStart()');
    const start = { ...args.start, queue, id, chosen: true, ifExists: 'replace-finished' } as const;
    requireBlobs(blobs, 1);
    checkPush(view, start);
    checkFence(view, args.holding);
    const send = new SendOrStart(layout.view, start, blobs[0]!);
    send.events.push(args);
    send.check();
    admitPushes(view, [start], !send.starts('wait'));
    if (send.events.length === 0) return 'repeated';
    checkEvents(view, send.events);
    view.requireSpace();
    const hasStarted = send.start('wait');
    send.send('kept');
    return hasStarted ? 'started' : 'sent';
  },
});
