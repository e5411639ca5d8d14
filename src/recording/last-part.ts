/**
 * Trims a long recording to its tail, prefixed with events that recreate the cluster's state at
 * that point so that it plays normally.
 */
import type { MemberMoment, Moment } from './moment.ts';
import { Playback } from './playback.ts';
import type { Fact, Recorded, Recording } from './recording.ts';

/** Keeps the last `eventsMax` events of a recording, and counts the omitted ones. */
export function lastPart(recording: Recording, eventsMax: number): Recording {
  const { events } = recording;
  const dropped = events.length - eventsMax;
  if (dropped <= 0) return recording;
  const moment = new Playback(events).after(dropped);
  const initialEvents = eventsOf(moment).map(
    (event): Recorded => ({ ...event, atMs: moment.atMs }),
  );
  const omitted = (recording.omitted ?? 0) + dropped;
  return { ...recording, events: [...initialEvents, ...events.slice(dropped)], omitted };
}

/** The events that recreate a state from scratch. */
function eventsOf({ members, links, sides, inFlight }: Moment): Fact[] {
  const partition: Fact[] = sides.length === 0 ? [] : [{ type: 'split', sides }];
  const memberEvents = [...members.values()].flatMap(eventsOfMember);
  return [...memberEvents, ...links.values(), ...partition, ...inFlight.values()];
}

function eventsOfMember(member: MemberMoment): Fact[] {
  const { name, process, log, commands, state, heard, believes } = member;
  const { role, term, vote, leader, commit, applied, voters, learners } = member;
  const replicaState = { term, vote, leader, commit, applied, voters, learners };
  const about = { member: name } as const;
  return [
    { type: 'process', ...about, state: process },
    { type: 'replica', ...about, ...(role === undefined ? {} : { role }), ...replicaState },
    { type: 'entries', ...about, from: log.first, entries: log.entries },
    ...commands.map((each, at): Fact => {
      const isLast = at === commands.length - 1 && state !== undefined;
      return { type: 'applied', ...about, ...each, ...(isLast ? { state } : {}) };
    }),
    ...[...heard].map(([value, from]): Fact => {
      return { type: 'heard', ...about, value, ...(from === undefined ? {} : { from }) };
    }),
    ...[...believes].map(([of, belief]): Fact => {
      return { type: 'believes', ...about, of, state: belief };
    }),
  ];
}
