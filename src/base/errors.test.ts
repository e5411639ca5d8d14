import { describe, expect, it } from 'vitest';
import { type ErrorCode, errorCodes, QuorateError } from './errors.ts';
import { etcdErrorCodes } from './etcd-error-codes.ts';

describe('QuorateError', () => {
  it('sets `retryable` to the value that the table of error codes gives for its code', () => {
    for (const code of Object.keys(errorCodes) as ErrorCode[]) {
      expect(new QuorateError(code, 'why').retryable).toBe(errorCodes[code].retryable);
    }
  });

  it('defaults maybeApplied to false', () => {
    expect(new QuorateError('entry-too-large', 'too large').maybeApplied).toBe(false);
    expect(new QuorateError('entry-too-large', 'x', { maybeApplied: true }).maybeApplied).toBe(
      true,
    );
  });

  it('carries its cause and details', () => {
    const cause = new RangeError('2^53');
    const error = new QuorateError('out-of-range', 'term', { cause, details: { term: 2 ** 53 } });
    expect(error).toMatchObject({ cause, details: { term: 2 ** 53 }, name: 'QuorateError' });
    expect('cause' in new QuorateError('out-of-range', 'term')).toBe(false);
  });
});

describe('the table of error codes', () => {
  it.each(Object.entries(errorCodes))(
    'has the code %s in kebab-case, with a description',
    (code, line) => {
      expect(code).toMatch(/^[a-z]+(-[a-z]+)*$/);
      // Errors of the key-value service must have an explanation besides etcd's own error text.
      if (code in etcdErrorCodes) expect(line.meaning).not.toMatch(/^etcdserver|^$/);
      else expect(line.meaning).toMatch(/^[A-Z].*\.$/s);
    },
  );
});
