/**
 * Records a running cluster's processes and links, and one group's replicas, messages and commands.
 * Recording does not alter the run.
 */
import type { Engine } from '../../engine/engine.ts';
import { SYSTEM_GROUP } from '../../engine/ids.ts';
import { lastPart } from '../../recording/last-part.ts';
import type { Fact, Recorded, Recording } from '../../recording/recording.ts';
import type { AppliedHere } from '../checkers/states.ts';
import type { MachineDescriber } from '../report/last-commands.ts';
import { cut, shownBytes, shownValue } from '../report/shown.ts';
import type { StoryEvent } from '../run/story.ts';
import type { World } from '../world.ts';
import { EntryDescriptions } from './entry-descriptions.ts';
import { MessageWatch } from './message-watch.ts';
import { ReplicaWatch } from './replica-watch.ts';

/** What is recorded, and how much. */
export interface RecorderOptions {
  /** The name of the group. */
  readonly group: string;
  readonly describer: MachineDescriber;
  /** How many of the latest events are retained. Up to twice as many are held temporarily. */
  readonly eventsMax: number;
  /** Whether to stop at the first violation, since later events do not help to explain it. */
  readonly untilViolation: boolean;
}

/** The maximum length of a recorded state. */
const stateCharactersMax = 400;

/** What a recorder needs from the cluster. */
export interface RecordedCluster {
  readonly world: World;
  /** The name of a member, by its id. */
  readonly nameOf: (id: number) => string;
}

export class Recorder {
  readonly events: Recorded[] = [];
  /** The number of events dropped from the start of the recording. */
  omitted = 0;
  readonly #options: RecorderOptions;
  readonly #descriptions: EntryDescriptions;
  #cluster: RecordedCluster | undefined;
  #messages: MessageWatch | undefined;
  #stopped = false;

  constructor(options: RecorderOptions) {
    this.#options = options;
    this.#descriptions = new EntryDescriptions(options.describer);
  }

  /** Starts recording. Call it before the cluster's first member is created. */
  begin(cluster: RecordedCluster): void {
    this.#cluster = cluster;
    const { network } = cluster.world;
    const add = (fact: Fact, atMs?: number): void => this.#push(fact, atMs);
    this.#messages = new MessageWatch({ add, ...cluster, descriptions: this.#descriptions });
    network.onLink = (from, to, state) => this.add({ type: 'link', from, to, state });
  }

  /** Records an event at the current time. */
  add(fact: Fact): void {
    this.#messages?.expire();
    this.#push(fact);
  }

  recordStoryEvent({ who, kind, text, group }: StoryEvent): void {
    // Omit elections of the internal membership group: only the application's group is shown.
    if (kind === 'leader' && group === SYSTEM_GROUP) return;
    this.add({ type: 'said', kind, text, ...(who === undefined ? {} : { member: who }) });
    if (kind === 'violation' && this.#options.untilViolation) this.#stopped = true;
  }

  /** Observes a member's engine after each of its events. */
  watch(member: string, engine: Engine, alive: () => boolean): void {
    const { group } = this.#options;
    const { nameOf } = this.#cluster!;
    const add = (fact: Fact): void => this.add(fact);
    const watch = new ReplicaWatch({ member, add, nameOf, descriptions: this.#descriptions });
    const idOf = (): number | undefined =>
      engine.system.state.groups.find(({ name }) => name === group)?.id;
    const handle = engine.handle.bind(engine);
    engine.handle = (event) => {
      const effects = handle(event);
      const id = idOf();
      const replica = id === undefined || !alive() ? undefined : engine.replica(id);
      if (replica !== undefined) watch.observe(replica);
      return effects;
    };
    this.#messages!.watch(engine, { alive, idOf });
  }

  applied({ member, group, index, command, outcome, machine }: AppliedHere): void {
    if (group !== this.#options.group || this.#stopped) return;
    const { describer } = this.#options;
    const text = describer.command === undefined ? shownBytes(command) : describer.command(command);
    if (text === undefined) return;
    const answer = outcome.ok ? shownValue(outcome.value) : `refused: ${outcome.error.message}`;
    // A state that is stored on disk cannot be read here, so it is not recorded.
    const state = machine.kept === undefined ? describer.state?.(machine) : undefined;
    this.add({
      type: 'applied',
      member,
      index,
      command: cut(text),
      answer: cut(answer),
      ...(state === undefined ? {} : { state: cut(state, stateCharactersMax) }),
    });
  }

  /** Returns the retained events as a recording. */
  recording(header: Pick<Recording, 'source' | 'title' | 'repeat'>): Recording {
    this.#messages?.expire();
    const all: Recording = {
      format: 'quorate-recording',
      version: 1,
      ...header,
      events: this.events,
      ...(this.omitted === 0 ? {} : { omitted: this.omitted }),
    };
    return lastPart(all, this.#options.eventsMax);
  }

  #push(fact: Fact, atMs = this.#cluster!.world.nowMs): void {
    if (this.#stopped) return;
    // Round to microseconds; finer differences are not visible.
    const roundedMs = Math.round(atMs * 1_000) / 1_000;
    this.events.push({ ...fact, atMs: Math.max(roundedMs, this.events.at(-1)?.atMs ?? 0) });
    if (this.events.length >= 2 * this.#options.eventsMax) this.#trim();
  }

  #trim(): void {
    const { events, omitted = 0 } = this.recording({ source: 'simulator', title: '' });
    this.events.splice(0, this.events.length, ...events);
    this.omitted = omitted;
  }
}
