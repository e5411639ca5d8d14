/**
 * An interactive gossip simulation with a hundred members, running the production core on an
 * in-memory network. It records how events propagate and how members suspect, fail and rediscover
 * each other. Routine traffic is omitted because it would obscure that.
 */
import type { Fact, Recorded, Recording } from '../recording/recording.ts';
import type { GossipEffect, MemberChange } from '../swim/api.ts';
import { lanSettings } from '../swim/presets.ts';
import type { GossipSettings } from '../swim/settings.ts';
import { GossipWorld, type WorldMember } from './gossip-world.ts';
import { type Laboratory, Timetable } from './laboratory.ts';
import type { Act, Session, TimedAction } from './session.ts';

/** LAN settings, with more frequent state syncs and reconnect attempts. */
const settings: GossipSettings = {
  ...lanSettings,
  pushPullIntervalMs: 5_000,
  reconnectIntervalMs: 5_000,
};
/** One-way latency, long enough to be visible. */
const delayMs = [8, 25] as const;

/** The time limit for initial convergence, before recording starts. */
const convergenceMsMax = 60_000;
/** The virtual time between yields to the browser's event loop. */
const yieldEveryMs = 20;

const stateAfterChange: Readonly<Partial<Record<MemberChange, 'alive' | 'failed' | 'left'>>> = {
  join: 'alive',
  failed: 'failed',
  leave: 'left',
};

/** A user event, and the bytes that identify packets that carry it. */
interface UserEvent {
  readonly value: string;
  readonly mark: Uint8Array;
}

export class GossipLaboratory implements Laboratory {
  readonly events: Recorded[] = [];
  readonly #world: GossipWorld;
  readonly #timetable: Timetable;
  readonly #userEvents: UserEvent[] = [];
  #startMs: number | undefined;
  #nextMessage = 1;
  /** The sender and receiver of the packet being delivered. */
  #delivering: { readonly from: string; readonly to: string } | undefined;

  constructor(session: Session) {
    this.#timetable = new Timetable(session);
    const patterns = { compile: () => undefined };
    this.#world = new GossipWorld({ seed: session.seed, delayMs, settings, patterns });
    this.#world.keepSeen = false;
    for (let at = 0; at < session.members; at++) this.#world.add(`m${at}`);
    this.#world.joinAll();
  }

  get nowMs(): number {
    return this.#startMs === undefined ? 0 : Math.round(this.#world.nowMs - this.#startMs);
  }

  get session(): Session {
    return this.#timetable.session;
  }

  async advance(limitMs: number): Promise<void> {
    await this.#converge();
    const count = this.events.length;
    const endMs = this.nowMs + Math.ceil(limitMs);
    while (this.events.length === count && this.nowMs < endMs) {
      for (const action of this.#timetable.due(this.nowMs)) this.#perform(action);
      this.#world.run(1);
      if (this.nowMs % yieldEveryMs === 0) await yieldToBrowser();
    }
  }

  act(act: Act): TimedAction {
    for (const action of this.#timetable.due(this.nowMs)) this.#perform(action);
    const action = this.#timetable.add(act, this.nowMs);
    this.#perform(action);
    return action;
  }

  recording(): Recording {
    const { seed, members } = this.session;
    const title = `${members} members that gossip, seed ${seed}`;
    const header = {
      format: 'quorate-recording',
      version: 1,
      source: 'laboratory',
      title,
    } as const;
    return { ...header, events: this.events };
  }

  /** Waits for membership to converge, then starts recording. */
  async #converge(): Promise<void> {
    const world = this.#world;
    if (this.#startMs !== undefined) return;
    while (!world.agree() && world.nowMs < convergenceMsMax) {
      world.run(yieldEveryMs);
      await yieldToBrowser();
    }
    this.#startMs = world.nowMs;
    world.observe = (member, effect) => this.#observe(member, effect);
    world.onPacket = (from, to, bytes) => this.#trackPacket(from, to, bytes);
    for (const { name } of world.members) {
      this.#record({ type: 'process', member: name, state: 'running' });
    }
  }

  #observe({ name: member }: WorldMember, effect: GossipEffect): void {
    if (effect.type === 'user-event') {
      const value = new TextDecoder().decode(effect.payload);
      const from = this.#delivering?.to === member ? this.#delivering.from : undefined;
      this.#record({ type: 'heard', member, value, ...(from === undefined ? {} : { from }) });
    } else if (effect.type === 'member') {
      const state = stateAfterChange[effect.change];
      const { name: of } = effect.member;
      if (state !== undefined && of !== member)
        this.#record({ type: 'believes', member, of, state });
    }
  }

  /** Records a packet that carries a user event. Returns a callback for its arrival or loss. */
  #trackPacket({ name: from }: WorldMember, { name: to }: WorldMember, bytes: Uint8Array) {
    const carried = this.#userEvents.filter(({ mark }) => includes(bytes, mark));
    const message = this.#nextMessage;
    if (carried.length > 0) {
      this.#nextMessage++;
      const text = carried.map(({ value }) => value).join(', ');
      this.#record({ type: 'sent', message, from, to, kind: 'other', text });
    }
    return (arrived: boolean): void => {
      this.#delivering = arrived ? { from, to } : undefined;
      if (carried.length > 0) this.#record({ type: arrived ? 'arrived' : 'lost', message });
    };
  }

  #perform(act: Act): void {
    const world = this.#world;
    this.#delivering = undefined;
    if (act.do === 'split') {
      const { sides } = act;
      world.partition(...sides.map((side) => side.flatMap((name) => world.find(name) ?? [])));
      this.#record({ type: 'split', sides });
      const text = sides.length === 0 ? 'the network is whole again' : 'the network is split';
      this.#record({ type: 'said', kind: sides.length === 0 ? 'heal' : 'fault', text });
      return;
    }
    const member = 'member' in act ? world.find(act.member) : undefined;
    if (member !== undefined) this.#performOn(member, act);
  }

  #performOn(member: WorldMember, act: Act): void {
    const world = this.#world;
    const { name } = member;
    const isUp = member.core !== undefined;
    const narrate = (kind: 'fault' | 'heal' | 'start' | 'client', text: string): void =>
      this.#record({ type: 'said', kind, member: name, text });
    const recordState = (state: 'running' | 'paused' | 'down'): void =>
      this.#record({ type: 'process', member: name, state });
    if (act.do === 'start' && !isUp) {
      narrate('start', `${name} starts again`);
      recordState('running');
      // Derive the incarnation from the clock, so that it exceeds any that peers remember.
      world.start(member, { incarnation: 1 + Math.ceil(world.nowMs) });
      const others = world.members.filter((each) => each !== member && each.core !== undefined);
      if (others.length > 0) world.join(member, ...others.slice(0, 3));
    }
    if (!isUp) return;
    if (act.do === 'kill') {
      narrate('fault', `${name} is killed`);
      world.crash(member);
      recordState('down');
    } else if (act.do === 'pause' && !member.paused) {
      narrate('fault', `${name} stands still`);
      world.pause(member);
      recordState('paused');
    } else if (act.do === 'resume' && member.paused) {
      narrate('heal', `${name} goes on`);
      recordState('running');
      world.resume(member);
    } else if (act.do === 'write' && !member.paused) {
      narrate('client', `${name} is told: ${act.value}`);
      this.#broadcast(member, act.value);
    }
  }

  #broadcast(member: WorldMember, value: string): void {
    const name = `news ${this.#userEvents.length + 1}.`;
    const payload = new TextEncoder().encode(value);
    this.#userEvents.push({ value, mark: new TextEncoder().encode(name) });
    this.#world.command(member, { type: 'user-event', name, payload });
  }

  #record(event: Fact): void {
    const atMs = Math.round((this.#world.nowMs - this.#startMs!) * 1_000) / 1_000;
    this.events.push({ ...event, atMs });
  }
}

/** Yields to the browser's event loop. */
function yieldToBrowser(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve));
}

function includes(bytes: Uint8Array, needle: Uint8Array): boolean {
  for (let at = bytes.indexOf(needle[0]!); at >= 0; at = bytes.indexOf(needle[0]!, at + 1)) {
    if (needle.every((byte, index) => bytes[at + index] === byte)) return true;
  }
  return false;
}
