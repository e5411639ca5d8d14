/**
 * Dispatches agent events to callbacks and iterators. Replayed events from before a join arrive
 * during startup, when there are no listeners yet, so they are buffered for the first consumer.
 */
import { readOptions } from '../base/known-options.ts';
import type { Cancel } from '../ports/callbacks.ts';
import type { EventsOptions } from './api.ts';
import { eventsOptionNames } from './call-options.ts';
import type { AgentEvent, UserEvent } from './events.ts';
import { BoundedQueue } from './queue.ts';

/** The maximum number of unread events per consumer. */
const eventsMax = 10_000;
/** The maximum number of events buffered for the first listener. A join replays no more. */
const unheardMax = 512;

type Listener = (event: AgentEvent) => void;
type Wants = (event: AgentEvent) => boolean;

/** Dispatches agent events to listeners. */
export class EventHub {
  readonly #keepsUnheard: boolean;
  readonly #listeners = new Map<Listener, Wants>();
  readonly #readers = new Set<BoundedQueue<UserEvent>>();
  #unheard: AgentEvent[] = [];

  /** @param keepsUnheard Whether to buffer events for the first listener. */
  constructor(keepsUnheard = false) {
    this.#keepsUnheard = keepsUnheard;
  }

  /** Calls `listener` for each event that `wants` accepts, until cancelled. */
  listen(listener: Listener, wants: Wants = () => true): Cancel {
    const waiting = this.#unheard.filter(wants);
    this.#unheard = this.#unheard.filter((event) => !wants(event));
    this.#listeners.set(listener, wants);
    for (const event of waiting) listener(event);
    return () => {
      this.#listeners.delete(listener);
    };
  }

  /** Yields buffered and future user events, optionally filtered by name. */
  events(options: EventsOptions): BoundedQueue<UserEvent> {
    options = readOptions(options, eventsOptionNames);
    const { name, signal } = options;
    let cancel: Cancel = () => {};
    const queue = new BoundedQueue<UserEvent>({
      itemsMax: eventsMax,
      signal,
      onEnd: () => {
        cancel();
        this.#readers.delete(queue);
      },
    });
    if (signal?.aborted) return queue;
    this.#readers.add(queue);
    cancel = this.listen(
      (event) => {
        if (event.type !== 'user-event') return;
        const { type: _, ...rest } = event;
        queue.push(rest);
      },
      (event) => event.type === 'user-event' && (name === undefined || event.name === name),
    );
    return queue;
  }

  /** Dispatches an event to all matching listeners. */
  emit(event: AgentEvent): void {
    const listeners = [...this.#listeners].filter(([, wants]) => wants(event));
    for (const [listener] of listeners) listener(event);
    if (!this.#keepsUnheard || event.type !== 'user-event' || listeners.length > 0) return;
    this.#unheard.push(event);
    if (this.#unheard.length > unheardMax) this.#unheard.shift();
  }

  /** Stops dispatching. Iterators end after their queued events. */
  close(): void {
    for (const queue of [...this.#readers]) queue.end();
    this.#listeners.clear();
    this.#unheard = [];
  }
}
