import { expect, test } from 'vitest';
import { type ErrorCode, QuorateError } from '../base/errors.ts';
import { etcdErrorCodes } from '../base/etcd-error-codes.ts';
import { codeOfText, statusOfError } from './errors.ts';

test('a client gets each code back from its message, except one that etcd reports as compacted', () => {
  const changed = (Object.keys(etcdErrorCodes) as ErrorCode[])
    .map((code) => [code, codeOfText(statusOfError(new QuorateError(code, 'failed')).message)])
    .filter(([sent, received]) => sent !== received);
  expect(changed).toEqual([['negative-watch-revision', 'compacted']]);
});
