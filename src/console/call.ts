/** The definition of a console call: its required access level and its handler. */
import { hasCode } from '../base/has-code.ts';
import type { CallOptions, Kv } from '../kv/api.ts';
import type { Member } from '../member/member.ts';
import type { Clock } from '../ports/clock.ts';
import type { Core } from '../store/runtime/core.ts';
import type { Fields } from './fields.ts';

/** The dependencies of a call about keys, jobs or queues, which needs no local member. */
export interface DataContext {
  readonly kv: Pick<Kv, 'range' | 'txn' | 'keyHistory'>;
  /** Identifies the user, whose permissions the store enforces. */
  readonly options: CallOptions;
  /** The console's own. That of an in-memory store moves only when it is advanced. */
  readonly clock: Clock;
  /** Provides a store client with the user's permissions. */
  withCore(run: (core: Core) => Promise<unknown>): Promise<unknown>;
}

/** The dependencies of a call on a member. */
export interface StoreCallContext extends DataContext {
  readonly kv: Kv;
  readonly member: Member;
}

/** One endpoint of the console's API. */
export interface StoreCall<Context = StoreCallContext> {
  /** Checked before the call runs. */
  readonly needs: 'read' | 'write';
  readonly run: (fields: Fields, context: Context) => Promise<unknown>;
}

export type StoreCalls = Readonly<Record<string, StoreCall>>;
export type DataCalls = Readonly<Record<string, StoreCall<DataContext>>>;

/** For a part of a response that the user may lack the permission for. */
export function ifDenied(error: unknown): undefined {
  if (hasCode(error, 'access-denied')) return undefined;
  throw error;
}
