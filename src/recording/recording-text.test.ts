import { describe, expect, it } from 'vitest';
import type { Recording } from './recording.ts';
import { decodeRecording, encodeRecording } from './recording-text.ts';

const small: Recording = {
  format: 'quorate-recording',
  version: 1,
  source: 'simulator',
  title: 'Seed 2 breaks "check"',
  events: [
    { atMs: 0, type: 'process', member: 'a', state: 'running' },
    { atMs: 1, type: 'replica', member: 'a', role: 'candidate', term: 1, vote: 'a' },
    { atMs: 1.5, type: 'sent', message: 1, from: 'a', to: 'b', kind: 'vote', text: 'votes?' },
    { atMs: 4, type: 'arrived', message: 1 },
    { atMs: 5, type: 'entries', member: 'a', from: 2, entries: [{ term: 1, text: 'add(1)' }] },
    { atMs: 6, type: 'applied', member: 'a', index: 2, command: 'add(1)', answer: '1' },
    { atMs: 7, type: 'link', from: 'a', to: 'b', state: 'cut' },
    { atMs: 8, type: 'said', kind: 'violation', text: '</script>' },
    { atMs: 8, type: 'heard', member: 'a', value: 'news' },
    { atMs: 9, type: 'believes', member: 'a', of: 'b', state: 'failed' },
  ],
};

/** The small recording as JSON, with some fields overridden. */
const changed = (change: object): string => JSON.stringify({ ...small, ...change });

describe('recording serialization', () => {
  it('round-trips, with or without a byte-order mark', () => {
    expect(decodeRecording(encodeRecording(small))).toEqual(small);
    expect(decodeRecording(`\ufeff${encodeRecording(small)}`)).toEqual(small);
  });

  it.each([
    ['text that is not JSON', 'GIF89a', 'recording-damaged', 'not JSON'],
    ['a truncated recording', encodeRecording(small).slice(0, 99), 'recording-damaged', 'not JSON'],
    ['another kind of JSON', '{"format":"other"}', 'recording-damaged', 'not a cluster recording'],
    ['JSON null', 'null', 'recording-damaged', 'not a cluster recording'],
    ['a later version', changed({ version: 2 }), 'format-too-new', 'version 2'],
    ['no version', changed({ version: 'x' }), 'recording-damaged', 'version'],
    ['no title', changed({ title: 7 }), 'recording-damaged', 'title'],
    ['no events', changed({ events: {} }), 'recording-damaged', 'no events'],
    [
      'an unknown event type',
      changed({ events: [{ atMs: 0, type: 'toString' }] }),
      'recording-damaged',
      'unknown type',
    ],
    [
      'an event without a time',
      changed({ events: [{ type: 'arrived' }] }),
      'recording-damaged',
      'event 1',
    ],
    [
      'an event with an invalid field',
      changed({ events: [...small.events, { atMs: 9, type: 'process', member: 'a', state: '?' }] }),
      ...(['recording-damaged', 'event 11 (process) has an invalid state'] as const),
    ],
    [
      'events out of time order',
      changed({ events: [...small.events].reverse() }),
      ...(['recording-damaged', 'earlier than the one before'] as const),
    ],
    [
      'too many events',
      changed({ events: new Array(500_001).fill(0) }),
      'file-too-large',
      '500001',
    ],
    ['oversized text', ' '.repeat(2 ** 26 + 1), 'file-too-large', 'characters'],
  ])('rejects with an error code: %s', (_, text, code, words) => {
    expect(() => decodeRecording(text)).toThrow(
      expect.objectContaining({ code, message: expect.stringContaining(words) }),
    );
  });
});
