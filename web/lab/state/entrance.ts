/** Picks the initial content: an embedded recording, the moment in the URL, or a new run. */

import { decodeLink } from '../../../src/lab/session.ts';
import type { TourName } from '../tours/en.ts';
import { tours } from '../tours/tours.ts';
import { enter } from './laboratory.ts';
import { play } from './player.ts';
import { embeddedRecording, openRecording, problem } from './recordings.ts';
import { prefersReducedMotion } from './screen.ts';

/** This seed elects a leader quickly, in an election that is easy to follow. */
const firstRun = { kind: 'raft', seed: 5, members: 5, actions: [] } as const;

export async function begin(): Promise<void> {
  window.addEventListener('hashchange', () => void restoreFromUrl());
  const recording = embeddedRecording();
  if (recording !== undefined && openRecording(recording)) return;
  if (await restoreFromUrl()) return;
  await enter(firstRun);
  if (!prefersReducedMotion.value) play();
}

/** Seeks to the moment encoded in the URL fragment. Returns whether there was a valid one. */
async function restoreFromUrl(): Promise<boolean> {
  const text = location.hash.slice(1);
  if (text === '') return false;
  try {
    const { event: events, tour, ...session } = decodeLink(text);
    const isKnown = Object.hasOwn(tours, tour ?? '');
    await enter(session, { events, tour: isKnown ? (tour as TourName) : undefined });
    problem.value = '';
    return true;
  } catch (error) {
    problem.value = error instanceof Error ? error.message : String(error);
    return false;
  }
}
