import { describe, expect, it } from 'vitest';
import { AssertionError, assert } from './assert.ts';

describe('assert', () => {
  it('does nothing if the condition holds', () => {
    expect(() => assert(true, 'the log only grows')).not.toThrow();
  });

  it('throws an AssertionError with the message', () => {
    expect(() => assert(false, 'the log only grows')).toThrow(
      new AssertionError('the log only grows'),
    );
  });
});
