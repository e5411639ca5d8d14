/** The agent interface that the RPC server depends on. */
import type { Cancel } from '../../ports/callbacks.ts';
import type { KeyOperation, LogLevel, Member, QueryKey } from '../../swim/api.ts';
import type { Coordinate } from '../../swim/coordinate.ts';
import type { AgentEvent } from '../events.ts';
import type { KeysOutcome, Stats } from './reply.ts';
import type { RpcRequest } from './request.ts';

/** The agent operations that the RPC server uses. */
export interface RpcAgent {
  members(): readonly Member[];
  ownTags(): ReadonlyMap<string, string>;
  setTags(tags: ReadonlyMap<string, string>): void;
  event(name: string, payload: Uint8Array, coalesce: boolean): void;
  query(query: RpcQuery): AsyncIterable<RpcAnswer>;
  respond(query: QueryKey, payload: Uint8Array): void;
  /** Resolves with the number of addresses joined. Rejects if there were none. */
  join(addresses: readonly string[], ignoreOldEvents: boolean): Promise<number>;
  forceLeave(name: string, prune: boolean): Promise<void>;
  leave(): Promise<void>;
  keys(operation: KeyOperation): Promise<KeysOutcome>;
  stats(): Stats;
  coordinate(name: string): Coordinate | undefined;
  /** Calls `listener` for each event that `wants` accepts, until cancelled. */
  listen(listener: (event: AgentEvent) => void, wants: (event: AgentEvent) => boolean): Cancel;
  /** Calls `listener` with recent and future log lines at `level` or above. */
  monitor(level: LogLevel, listener: (line: string) => void): Cancel;
}

/** A query that an RPC client sends to the cluster. */
export type RpcQuery = Omit<Extract<RpcRequest, { command: 'query' }>, 'command'> & {
  readonly signal: AbortSignal;
};

/** A response to a query. */
export type RpcAnswer =
  | { readonly type: 'ack'; readonly from: string }
  | { readonly type: 'response'; readonly from: string; readonly payload: Uint8Array };
