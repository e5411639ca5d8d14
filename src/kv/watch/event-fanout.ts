/** Matches one revision's events to their watchers, incrementally if there are many. */
import type { KeyEvent, KeyEvents } from '../../mvcc/request.ts';
import type { RangeIndex } from './range-index.ts';
import type { Watch } from './watch.ts';

export class EventFanout<Subscriber extends { readonly watch: Watch }> {
  readonly revision: number;
  readonly found = new Map<Subscriber, KeyEvent[]>();
  readonly #events: Iterator<KeyEvent>;
  readonly #index: RangeIndex<Subscriber>;

  constructor(revision: number, events: KeyEvents, index: RangeIndex<Subscriber>) {
    this.revision = revision;
    this.#events = events[Symbol.iterator]();
    this.#index = index;
  }

  /** Processes up to `eventsMax` events. Returns whether there may be more. */
  step(eventsMax = Number.POSITIVE_INFINITY): boolean {
    for (let scanned = 0; scanned < eventsMax; scanned++) {
      const { done, value: event } = this.#events.next();
      if (done === true) return false;
      this.#index.each(event.kv.key, (subscriber) => {
        const { watch } = subscriber;
        if (watch.behind || !watch.wants(event)) return;
        const known = this.found.get(subscriber);
        if (known === undefined) this.found.set(subscriber, [watch.view(event)]);
        else known.push(watch.view(event));
      });
    }
    return true;
  }
}
