import { describe, expect, it } from 'vitest';
import { AssertionError, assert, unreachable } from './assert.ts';

describe('assert', () => {
  it('does nothing if the condition holds', () => {
    expect(() => assert(true, 'the log only grows')).not.toThrow();
  });

  it('throws an AssertionError with the message', () => {
    expect(() => assert(false, 'the log only grows')).toThrow(
      new AssertionError('the log only grows'),
    );
  });

  it('unreachable() throws an error that names the unexpected value', () => {
    expect(() => unreachable('observer' as never, 'role')).toThrow('unexpected role: "observer"');
  });
});
