/** The definition of a console call: its required access level and its handler. */
import type { CallOptions, Kv } from '../kv/api.ts';
import type { Member } from '../member/member.ts';
import type { Clock } from '../ports/clock.ts';
import type { Fields } from './fields.ts';

/** The dependencies of a call. */
export interface StoreCallContext {
  readonly kv: Kv;
  readonly member: Member;
  readonly clock: Clock;
  /** Identifies the user, whose permissions the store enforces. */
  readonly options: CallOptions;
}

/** One endpoint of the console's API. */
export interface StoreCall {
  /** Checked before the call runs. */
  readonly needs: 'read' | 'write';
  run(fields: Fields, context: StoreCallContext): Promise<unknown>;
}

export type StoreCalls = Readonly<Record<string, StoreCall>>;
