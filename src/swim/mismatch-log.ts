/** Explains why a peer's messages are dropped, if its key or label differs from ours. */
import type { Address } from './api.ts';
import type { Context } from './context.ts';

/** Each cause is logged at most this often, because such a peer keeps sending. */
const intervalMs = 60_000;

const unencrypted = 'it is not encrypted, but this member has a key';

/** The causes, by the reason of the wire error. */
const causes = new Map([
  ['not-decrypted', 'it is encrypted with a key that this member does not have'],
  ['no-key', 'it is encrypted, but this member has no key'],
  ['not-encrypted', unencrypted],
  ['encryption-version', unencrypted],
  ['label-mismatch', "its label differs from this member's"],
  ['label-missing', 'it has no label, but this member has one'],
]);

export class MismatchLog {
  readonly #context: Context;
  readonly #loggedMs = new Map<string, number>();

  constructor(context: Context) {
    this.#context = context;
  }

  dropped(reason: string, { host, port }: Address): void {
    const cause = causes.get(reason);
    if (cause === undefined) return;
    const { nowMs } = this.#context;
    if (nowMs < (this.#loggedMs.get(cause) ?? Number.NEGATIVE_INFINITY) + intervalMs) return;
    this.#loggedMs.set(cause, nowMs);
    const remedy = 'Give all members the same settings, or stop that peer';
    this.#context.log('warn', `dropped a message from ${host}:${port}: ${cause}. ${remedy}`);
  }
}
