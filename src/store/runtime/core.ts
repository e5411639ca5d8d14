/** What everything in a store stands on. */
import type { Asking } from './asking.ts';
import type { Expiry } from './expiry.ts';
import type { SessionKeeper } from './session.ts';
import type { Works } from './works.ts';
import type { Writer } from './writer.ts';

export interface Core {
  /** What the others shall know this process by. */
  readonly instance: string;
  readonly asking: Asking;
  readonly sessions: SessionKeeper;
  readonly writer: Writer;
  readonly expiry: Expiry;
  readonly works: Works;
}
