/** Determines the session that deduplicates a proposal. */
import { QuorateError } from '../../base/errors.ts';
import { wrongValue } from '../../base/known-options.ts';
import type { SessionMark } from '../../engine/group/envelope.ts';

/** The maximum length of a session's client id. */
export const clientCharactersMax = 256;

/** @throws QuorateError `invalid-config` for an invalid session or idempotency key */
export function sessionOf({
  session,
  idempotencyKey,
}: {
  readonly session?: SessionMark;
  readonly idempotencyKey?: string;
}): SessionMark | undefined {
  if (session === undefined && idempotencyKey === undefined) return undefined;
  const mark = session ?? { client: idempotencyKey!, sequence: 1 };
  const { client, sequence } = mark;
  if (typeof client !== 'string') throw wrongValue("a session's client", client, 'text');
  if (session !== undefined && idempotencyKey !== undefined) {
    throw new QuorateError(
      'invalid-config',
      '`session` and `idempotencyKey` cannot be used together',
    );
  }
  if (client.length === 0 || client.length > clientCharactersMax) {
    const text = `a session's client id or an idempotency key must have 1 to ${clientCharactersMax} characters`;
    throw new QuorateError('invalid-config', text, { details: { characters: client.length } });
  }
  if (!Number.isSafeInteger(sequence) || sequence < 1) {
    throw new QuorateError(
      'invalid-config',
      "a session's sequence number must be a positive integer",
      {
        details: { sequence },
      },
    );
  }
  return mark;
}
