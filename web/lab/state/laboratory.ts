/**
 * The live simulation. It runs slightly ahead of playback so that in-flight messages can be drawn. A
 * user action replays the seed up to the displayed moment and branches from there.
 */

import { batch, signal } from '@preact/signals';
import { GossipLaboratory } from '../../../src/lab/gossip-laboratory.ts';
import type { Laboratory } from '../../../src/lab/laboratory.ts';
import { RaftLaboratory } from '../../../src/lab/raft-laboratory.ts';
import {
  type Act,
  actionsMax,
  encodeLink,
  linkable,
  type Session,
  timeMsMax,
} from '../../../src/lab/session.ts';
import { showToast } from '../../parts/toast.tsx';
import type { TourName } from '../tours/en.ts';
import { words } from '../words/words.ts';
import { count, goTo, load, pause, play, timeMs } from './player.ts';
import { selected } from './selected.ts';

/** How far the simulation runs ahead of playback: longer than almost any message's latency. */
const aheadMs = 40;
/** The most simulated time to advance at once while waiting for an event. */
const idleMsMax = 5_000;

/** The parameters of the running simulation, or undefined if there is none. */
export const session = signal<Session | undefined>(undefined);
/** The tour that the simulation belongs to. */
export const tour = signal<TourName | undefined>(undefined);
/** Whether the simulation is being replayed from its seed. */
export const isBusy = signal(false);

/** The actions that wait for the replay. They are all performed at its end. */
export const pendingActs = signal<readonly Act[]>([]);

let running: Laboratory | undefined;
let isAdvancing = false;

/**
 * Starts a simulation and shows it after `events` events, or by default once all members are up.
 */
export async function enter(
  wanted: Session,
  {
    events,
    tour: name,
  }: { readonly events?: number | undefined; readonly tour?: TourName | undefined } = {},
): Promise<void> {
  tour.value = undefined;
  selected.value = undefined;
  const simulation = begin(wanted);
  const isReached = (): boolean =>
    events === undefined
      ? reportingMembers(simulation) === wanted.members
      : simulation.events.length >= events;
  while (!isReached() && simulation.nowMs < timeMsMax && running === simulation)
    await simulation.advance(idleMsMax);
  if (running !== simulation) return;
  show(simulation, events ?? simulation.events.length);
  tour.value = name;
}

/** How many members have reported their state. */
function reportingMembers({ events, session: { kind } }: Laboratory): number {
  const eventType = kind === 'raft' ? 'replica' : 'process';
  return new Set(events.flatMap((event) => (event.type === eventType ? [event.member] : []))).size;
}

/** Performs an action at the displayed moment, and discards everything after that moment. */
export async function act(wanted: Act): Promise<void> {
  const before = running?.session;
  const earlier = pendingActs.value;
  if (before === undefined || (isBusy.value && earlier.length === 0)) return;
  if (earlier.length > 0) {
    pendingActs.value = [...earlier, wanted];
    return;
  }
  pause();
  // At the next whole millisecond, so that a rewind to this moment lies before the action.
  const atMs = Math.floor(timeMs.value) + 1;
  const actions = before.actions.filter((action) => action.atMs <= timeMs.value);
  // Every moment must fit in a link.
  if (actions.length >= actionsMax || atMs > timeMsMax) return showToast(words.value.runIsFull);
  const simulation = begin({ ...before, actions });
  pendingActs.value = [wanted];
  while (simulation.nowMs < atMs && running === simulation)
    await simulation.advance(atMs - simulation.nowMs);
  if (running !== simulation) return;
  const room = actionsMax - actions.length;
  for (const each of pendingActs.value.slice(0, room)) simulation.act(linkable(each));
  if (pendingActs.value.length > room) showToast(words.value.runIsFull);
  pendingActs.value = [];
  show(simulation, simulation.events.length);
  play();
}

/** Stops the simulation, so that a recording can replace it. */
export function leave(): void {
  running = undefined;
  pendingActs.value = [];
  session.value = undefined;
  tour.value = undefined;
  selected.value = undefined;
  isBusy.value = false;
}

/** A URL of this page that restores the displayed moment. */
export function linkHere(): string {
  const here = location.href.replace(/#.*$/s, '');
  return `${here}#${encodeLink({ ...running!.session, tour: tour.value, event: count.value })}`;
}

function begin(wanted: Session): Laboratory {
  const LaboratoryClass = wanted.kind === 'raft' ? RaftLaboratory : GossipLaboratory;
  running = new LaboratoryClass(wanted);
  pendingActs.value = [];
  isBusy.value = true;
  return running;
}

function show(simulation: Laboratory, events: number): void {
  batch(() => {
    load(simulation.events, {
      get knownMs() {
        return simulation.nowMs;
      },
      ask: (untilMs) => runUntil(simulation, untilMs + aheadMs),
    });
    goTo(events);
    session.value = simulation.session;
    isBusy.value = false;
  });
}

async function runUntil(laboratory: Laboratory, untilMs: number): Promise<void> {
  if (isAdvancing) return;
  isAdvancing = true;
  const endMs = laboratory.nowMs + idleMsMax;
  const needsMoreEvents = (): boolean =>
    laboratory.nowMs < timeMsMax &&
    (laboratory.nowMs < untilMs ||
      (laboratory.events.length <= count.value && laboratory.nowMs < endMs));
  try {
    while (laboratory === running && needsMoreEvents()) await laboratory.advance(aheadMs);
  } finally {
    isAdvancing = false;
  }
}
