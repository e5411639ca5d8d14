import { expect, test } from 'vitest';
import { nearest } from './nearest.ts';

const commands = ['serve', 'status', 'members', 'get', 'put', 'snapshot'];

test.each([
  ['srve', 'serve'],
  ['sevre', 'serve'],
  ['Status', 'status'],
  ['member', 'members'],
  ['gte', 'get'],
  ['snapshots', 'snapshot'],
  ['frobnicate', undefined],
  ['x', undefined],
  ['pt', undefined],
  ['', undefined],
])('for the mistyped command "%s", the closest known command is %s', (given, meant) => {
  expect(nearest(given, commands)).toBe(meant);
});
