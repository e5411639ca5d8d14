/**
 * A Raft group as remote clients see it: there is no local state, and members serve every request.
 */

import { QuorateError } from '../base/errors.ts';
import { checkBytes, readOptions } from '../base/known-options.ts';
import type { SessionMark } from '../engine/group/envelope.ts';
import type { Machine, Outcome } from '../engine/group/machine.ts';
import { decodeOutcome } from '../engine/group/outcome-codec.ts';
import { callsFor, encodeCommand, encodeQuery, retryFactsOf } from '../machine/call-wire.ts';
import type { CommandCalls, QueryCalls } from '../machine/calls.ts';
import { withRetryFacts } from '../machine/command-wire.ts';
import type { AnyDefinition } from '../machine/definition.ts';
import { decodeOutcome as decodeTypedOutcome } from '../machine/outcome-wire.ts';
import { type ProposeOptions, proposeOptionNames } from '../member/groups/group.ts';
import { sessionOf } from '../member/groups/session-of.ts';
import { type QueryOptions, queryOptionNames } from '../member/groups/typed-group.ts';
import { type RequestOptions, requestOptionNames } from '../member/requests.ts';
import type { ClientRequests, Request } from './requests.ts';
import { ClientSession } from './session.ts';

const unloggedRejections: ReadonlySet<string> = new Set(['unknown-command', 'version-not-active']);

/** Options of a client's commands. Without `session`, the client uses its own session. */
export type ClientProposeOptions = Omit<ProposeOptions, 'requiredTerm'>;

/** The parts of the client that a group depends on. */
export interface ClientGroupHost {
  readonly requests: ClientRequests;
  /** Returns a unique session name. */
  newClientName(): string;
}

/** A remote group. Created by `Client.group`. */
export class ClientGroup {
  readonly name: string;
  readonly #host: ClientGroupHost;
  readonly #decode: (bytes: Uint8Array) => Outcome;
  #session: ClientSession;

  constructor(
    name: string,
    host: ClientGroupHost,
    { decodeOutcome: decode = decodeOutcome }: Pick<Machine, 'decodeOutcome'>,
  ) {
    this.name = name;
    this.#host = host;
    this.#decode = decode;
    this.#session = new ClientSession(host.newClientName());
  }

  /**
   * Replicates and applies a command. After a lost connection or leader change it is retried on
   * other members, and takes effect only once. Concurrent commands may be applied in any order.
   *
   * @returns the state machine's result
   * @throws QuorateError the state machine's rejection; `timeout`, `aborted` or `closing`, with
   *   `maybeApplied` if the command may still take effect; `session-expired` or `answer-not-kept`
   *   if it was applied but its result is unavailable; `wrong-secret`, `over-quota`,
   *   `unknown-group`
   */
  propose(command: Uint8Array, options: ClientProposeOptions = {}): Promise<unknown> {
    checkBytes('a command', command);
    options = readOptions(options, proposeOptionNames);
    const given = sessionOf(options);
    const bytes = command.slice();
    return this.#host.requests.run(options, async (request) => {
      if (given !== undefined) return this.#request(request, bytes, given);
      for (;;) {
        const { session, mark } = await this.#enter(request);
        let answered = false;
        try {
          const answer = await this.#request(request, bytes, mark, () => {
            answered = true;
          });
          return answer;
        } catch (error) {
          // A member may reject these without logging them, and then the session has not begun.
          if (error instanceof QuorateError && unloggedRejections.has(error.code)) answered = false;
          // Retry in a new session only if the first attempt was rejected because the session had
          // expired: the command then certainly had no effect.
          const isExpired = error instanceof QuorateError && error.code === 'session-expired';
          if (answered || !isExpired) throw error;
          session.expire();
          if (request.attempts > 1) throw error;
        } finally {
          session.leave(mark, answered);
        }
      }
    });
  }

  /**
   * Calls the state machine's `query` method. The read is linearizable by default.
   *
   * @returns the query's result
   * @throws QuorateError the state machine's rejection; `timeout`, `aborted`, `closing`,
   *   `unknown-group`, `unknown-command`, `wrong-secret`, `over-quota`
   */
  query(incoming: Uint8Array, options: QueryOptions = {}): Promise<unknown> {
    checkBytes('a query', incoming);
    options = readOptions(options, queryOptionNames);
    const call = {
      group: this.name,
      bytes: incoming.slice(),
      local: options.consistency === 'local',
    };
    return this.#host.requests.run(options, async (request) =>
      this.#value(await request.request('query', call)),
    );
  }

  /**
   * Calls the leader's `Group.onLeaderCall` handler. A call that may have arrived is not retried.
   * @throws QuorateError as {@link query}
   */
  async callLeader(payload: Uint8Array, options: RequestOptions = {}): Promise<Uint8Array> {
    checkBytes('a query', payload);
    options = readOptions(options, requestOptionNames);
    const call = { group: this.name, bytes: payload.slice() };
    return this.#host.requests.run(options, (request) => request.request('leader', call));
  }

  async #enter(request: Request): Promise<{ session: ClientSession; mark: SessionMark }> {
    for (;;) {
      if (this.#session.isOver) this.#session = new ClientSession(this.#host.newClientName());
      const session = this.#session;
      const mark = session.enter();
      if (mark !== undefined) return { session, mark };
      await request.within(session.changed());
    }
  }

  async #request(
    request: Request,
    bytes: Uint8Array,
    session: SessionMark,
    answered?: () => void,
  ): Promise<unknown> {
    const answer = await request.request('propose', { group: this.name, bytes, session });
    answered?.();
    return this.#value(answer);
  }

  #value(bytes: Uint8Array): unknown {
    const outcome = this.#decode(bytes);
    if (outcome.ok) return outcome.value;
    throw outcome.error;
  }
}

/** A remote group with the typed commands and queries of its definition. */
export class TypedClientGroup<Definition extends AnyDefinition> extends ClientGroup {
  /**
   * One method for each command. It resolves once the command is applied; retries are deduplicated.
   */
  readonly commands: CommandCalls<Definition, ClientProposeOptions>;
  /** One method for each query. Reads are linearizable by default. */
  readonly queries: QueryCalls<Definition, QueryOptions>;

  constructor(name: string, host: ClientGroupHost, definition: Definition) {
    super(name, host, { decodeOutcome: decodeTypedOutcome });
    this.commands = callsFor(definition.commands.keys(), async (command, input, given) => {
      const options = given as ClientProposeOptions | undefined;
      const retry = retryFactsOf(definition, command, input, options);
      const encoded = await encodeCommand(definition, command, input);
      if (retry === undefined) return this.propose(encoded, options);
      return this.propose(withRetryFacts(encoded, retry), options).catch((error: unknown) => {
        // Members reject the mark until all of them can read it, and compare no inputs until then.
        if (!(error instanceof QuorateError) || error.code !== 'unknown-command') throw error;
        return this.propose(encoded, options);
      });
    }) as CommandCalls<Definition, ClientProposeOptions>;
    this.queries = callsFor(definition.queries.keys(), async (query, input, options) =>
      this.query(encodeQuery(definition, query, input), options as QueryOptions | undefined),
    ) as QueryCalls<Definition, QueryOptions>;
  }
}
