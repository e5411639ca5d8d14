/**
 * How a process reads and writes the counters of keys. This alone depends on the release level: see
 * `row-counters.ts`, and `old-counters.ts` for the levels before 0.10.
 */
import { durationMsMax, wireDuration } from '../../base/check-number.ts';
import type { Core } from '../runtime/core.ts';
import type { Counters, Windows } from './counters.ts';
import type { Layout } from './layout.ts';
import type { Change, Described } from './write-part.ts';

export interface KeyCountersInit {
  readonly core: Core;
  readonly layout: Layout;
  readonly counters: Counters;
  readonly windows: Windows;
}

export interface Found {
  /** 0 if the key has no value, and negative for a load below level 0.10. */
  readonly writeId: number;
  readonly leftMs: number;
  readonly tags: readonly string[];
  /** What a value with these tags needs. Undefined if none can be valid. */
  readonly proof: string | undefined;
  /** The read as a load's ticket, if it is enough for that. */
  readonly ticket?: Ticket | undefined;
}

export interface Written {
  /** For each change. Undefined if it was not stored. */
  readonly proofs: (string | undefined)[];
  /** With `stale`, an old value may still be in place. */
  readonly trouble: 'stale' | 'full' | undefined;
}

/** The state of a key and its tags before a load. */
export interface Ticket {
  readonly writeId: number;
  readonly proof: string;
  readonly isFull: boolean;
  /** Whether a later ticket shows that nothing was written in between. */
  holdsAt(later: Ticket): boolean;
  /**
   * Makes the load's value current, unless something was written since.
   * @param writeId 0 if the load has no value to store
   */
  store(about: Described, writeId: number): Promise<boolean>;
}

/** A full store may refuse a ticket. */
export type Issued = Ticket | 'refused' | undefined;

export interface KeyCounters {
  /** @param count the number of counters that the caller assumes */
  read(key: string, tags: readonly string[], count: number): Promise<Found>;
  /** Applies the changes in order, and after those of earlier calls. */
  write(changes: readonly Change[]): Promise<Written>;
  /** @param seen the read that has missed */
  ticket(key: string, tags: readonly string[], seen: Found): Issued | Promise<Issued>;
}

/** 0 for a value that never expires, whose time is only a stand-in. */
export function ttlOf(expiresAtMs: number, nowMs: number): number {
  const leftMs = expiresAtMs - nowMs;
  return leftMs > durationMsMax / 2 ? 0 : wireDuration(Math.max(1, leftMs));
}

export function isSame(some: readonly string[], others: readonly string[]): boolean {
  return some.length === others.length && some.every((each, at) => each === others[at]);
}
