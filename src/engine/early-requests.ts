/**
 * Buffers requests made before the member has joined a cluster, for as long as their callers wait.
 */

import { QuorateError } from '../base/errors.ts';
import { has } from '../base/prototypes.ts';
import type { Effect } from './effect.ts';
import type { Event } from './event.ts';
import type { Ticketed } from './group/request.ts';
import type { Ticket } from './ids.ts';

type Request = Event & Ticketed;

export class EarlyRequests {
  readonly #requests = new Map<Ticket, Request>();

  handle(event: Event, effects: Effect[]): void {
    if (event.type === 'cancel' || event.type === 'cancel-open') {
      this.#requests.delete(event.ticket);
    } else if (has(event, 'deadlineMs')) {
      this.#requests.set(event.ticket, event);
    } else if (event.type === 'tick') {
      for (const request of this.#requests.values()) {
        if (request.deadlineMs <= event.nowMs) effects.push(this.#late(request));
      }
    }
  }

  #late({ ticket }: Request): Effect {
    this.#requests.delete(ticket);
    const error = new QuorateError('timeout', 'this member is not part of a cluster yet');
    return { type: 'answer', ticket, outcome: { ok: false, error } };
  }

  /** Returns and clears the buffered requests. */
  take(): readonly Request[] {
    const requests = [...this.#requests.values()];
    this.#requests.clear();
    return requests;
  }
}
