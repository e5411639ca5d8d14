/** What a call of the page is: a name, what it takes to be allowed, and what it does. */
import type { CallOptions, Kv } from '../kv/api.ts';
import type { Member } from '../member/member.ts';
import type { Clock } from '../ports/clock.ts';
import type { Fields } from './fields.ts';

/** What calls about the key-value store stand on. */
export interface StoreCallContext {
  readonly kv: Kv;
  readonly member: Member;
  readonly clock: Clock;
  /** On whose behalf: the store checks what that user may do. */
  readonly options: CallOptions;
}

/** One thing that the page can ask for. */
export interface StoreCall {
  /** Who may only read is refused before anything else is looked at. */
  readonly needs: 'read' | 'write';
  run(fields: Fields, context: StoreCallContext): Promise<unknown>;
}

export type StoreCalls = Readonly<Record<string, StoreCall>>;
