/**
 * Observes a member's requests, responses, messages and replica state after every event. Each tap
 * wraps one method, so the production code runs unmodified.
 */
import { QuorateError } from '../../base/errors.ts';
import type { Engine } from '../../engine/engine.ts';
import type { Event } from '../../engine/event.ts';
import type { Outcome } from '../../engine/group/machine.ts';
import type { Ticket } from '../../engine/ids.ts';
import { TypedMachine } from '../../machine/typed-machine.ts';
import type { Member } from '../../member/member.ts';
import type { ConsensusChecker, WatchedIncarnation } from '../checkers/consensus.ts';
import type { OrderChecker, PendingRequest } from '../checkers/order.ts';
import type { StateChecker } from '../checkers/states.ts';

/** The checkers that the taps feed. */
export interface Checkers {
  readonly consensus: ConsensusChecker;
  readonly states: StateChecker;
  readonly order: OrderChecker;
}

/** The member to observe, and its clock. */
export interface TapInit {
  readonly name: string;
  readonly member: Member;
  readonly incarnation: WatchedIncarnation;
  readonly checkers: Checkers;
  /** Whether this is still the member's current process. */
  readonly alive: () => boolean;
  readonly nowMs: () => number;
  /** Called when one of the member's requests settles. */
  readonly settled: () => void;
}

/** Observes one member and tracks its requests. */
export class MemberTaps {
  readonly #waiting = new Map<Ticket, PendingRequest>();

  /** Pending requests. */
  get waiting(): readonly PendingRequest[] {
    return [...this.#waiting.values()];
  }

  constructor(init: TapInit) {
    this.#tapEngine(init);
    this.#tapRequests(init);
  }

  #tapEngine({ member, incarnation, checkers, alive }: TapInit): void {
    const engine: Engine = member.engine;
    const { messages, cluster } = engine;
    const send = messages.send.bind(messages);
    messages.send = (replica, message) => {
      if (alive()) checkers.consensus.sends(incarnation, replica, message);
      send(replica, message);
    };
    const configured = cluster.configured.bind(cluster);
    cluster.configured = (replica) => {
      if (alive()) checkers.consensus.changed(replica.id, replica.appliedIndex);
      configured(replica);
    };
    const handle = engine.handle.bind(engine);
    engine.handle = (event) => {
      const effects = handle(event);
      if (!alive()) return effects;
      checkers.consensus.check(incarnation, engine.replicas());
      return effects;
    };
    checkers.consensus.check(incarnation, engine.replicas());
  }

  #tapRequests({ name, member, checkers, alive, nowMs, settled }: TapInit): void {
    const dispatch = member.dispatch.bind(member);
    member.dispatch = (event: Event) => {
      if (event.type === 'open-group') {
        if (event.machine instanceof TypedMachine) event.machine.isSimulated = true;
        const machine = checkers.states.watch(name, event.name, event.machine);
        return dispatch({ ...event, machine });
      }
      if (event.type === 'propose' || event.type === 'read') {
        const { type, group, ticket } = event;
        if (group !== 0) {
          this.#waiting.set(ticket, checkers.order.begin(name, type, group, nowMs()));
        }
      } else if (event.type === 'cancel' && this.#waiting.delete(event.ticket)) {
        checkers.order.counts.unknown++;
      }
      return dispatch(event);
    };
    const { requests } = member;
    const settle = requests.settle.bind(requests);
    requests.settle = (ticket: Ticket, outcome: Outcome) => {
      const request = this.#waiting.get(ticket);
      this.#waiting.delete(ticket);
      if (request !== undefined && alive())
        this.#recordResponse(checkers, request, outcome, nowMs());
      settle(ticket, outcome);
      settled();
    };
  }

  #recordResponse(
    { order, states }: Checkers,
    request: PendingRequest,
    outcome: Outcome,
    nowMs: number,
  ): void {
    const isRead = request.kind === 'read' && outcome.ok;
    const index = isRead ? (outcome.value as number) : states.indexOf(outcome);
    if (index !== undefined) order.complete(request, index, nowMs);
    // A rejection by the state machine also has an index, because the command was applied.
    if (outcome.ok || index !== undefined) order.counts.done++;
    else if (outcome.error instanceof QuorateError && !outcome.error.maybeApplied) {
      order.counts.failed++;
    } else order.counts.unknown++;
  }
}
