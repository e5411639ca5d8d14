/**
 * A gossip laboratory with a hundred members, running the production core on an in-memory network.
 * It records how events propagate and how members suspect, fail and rediscover each other. Routine
 * traffic is omitted because it would obscure that.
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
const gatheringMsMax = 60_000;
/** The virtual time between yields to the browser's event loop. */
const breathMs = 20;

const beliefs: Readonly<Partial<Record<MemberChange, 'alive' | 'failed' | 'left'>>> = {
  join: 'alive',
  failed: 'failed',
  leave: 'left',
};

/** A user event, and the bytes that identify packets that carry it. */
interface News {
  readonly value: string;
  readonly mark: Uint8Array;
}

export class GossipLaboratory implements Laboratory {
  readonly events: Recorded[] = [];
  readonly #world: GossipWorld;
  readonly #timetable: Timetable;
  readonly #news: News[] = [];
  #startMs: number | undefined;
  #nextMessage = 1;
  /** The sender and receiver of the packet being delivered. */
  #taking: { readonly from: string; readonly to: string } | undefined;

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
    await this.#gather();
    const count = this.events.length;
    const endMs = this.nowMs + Math.ceil(limitMs);
    while (this.events.length === count && this.nowMs < endMs) {
      for (const deed of this.#timetable.due(this.nowMs)) this.#do(deed);
      this.#world.run(1);
      if (this.nowMs % breathMs === 0) await breath();
    }
  }

  act(act: Act): TimedAction {
    for (const deed of this.#timetable.due(this.nowMs)) this.#do(deed);
    const deed = this.#timetable.add(act, this.nowMs);
    this.#do(deed);
    return deed;
  }

  recording(): Recording {
    const { seed, members } = this.session;
    const title = `${members} members that gossip, seed ${seed}`;
    const head = { format: 'quorate-recording', version: 1, source: 'laboratory', title } as const;
    return { ...head, events: this.events };
  }

  /** Waits for membership to converge, then starts recording. */
  async #gather(): Promise<void> {
    const world = this.#world;
    if (this.#startMs !== undefined) return;
    while (!world.agree() && world.nowMs < gatheringMsMax) {
      world.run(breathMs);
      await breath();
    }
    this.#startMs = world.nowMs;
    world.observe = (member, effect) => this.#observe(member, effect);
    world.onPacket = (from, to, bytes) => this.#follow(from, to, bytes);
    for (const { name } of world.members) {
      this.#add({ type: 'process', member: name, state: 'running' });
    }
  }

  #observe({ name: member }: WorldMember, effect: GossipEffect): void {
    if (effect.type === 'user-event') {
      const value = new TextDecoder().decode(effect.payload);
      const from = this.#taking?.to === member ? this.#taking.from : undefined;
      this.#add({ type: 'heard', member, value, ...(from === undefined ? {} : { from }) });
    } else if (effect.type === 'member') {
      const state = beliefs[effect.change];
      const { name: of } = effect.member;
      if (state !== undefined && of !== member) this.#add({ type: 'believes', member, of, state });
    }
  }

  /** Records a packet if it carries a user event. Returns a callback that records its fate. */
  #follow({ name: from }: WorldMember, { name: to }: WorldMember, bytes: Uint8Array) {
    const carried = this.#news.filter(({ mark }) => includes(bytes, mark));
    const message = this.#nextMessage;
    if (carried.length > 0) {
      this.#nextMessage++;
      const text = carried.map(({ value }) => value).join(', ');
      this.#add({ type: 'sent', message, from, to, kind: 'other', text });
    }
    return (arrived: boolean): void => {
      this.#taking = arrived ? { from, to } : undefined;
      if (carried.length > 0) this.#add({ type: arrived ? 'arrived' : 'lost', message });
    };
  }

  #do(act: Act): void {
    const world = this.#world;
    this.#taking = undefined;
    if (act.do === 'split') {
      const { sides } = act;
      world.partition(...sides.map((side) => side.flatMap((name) => world.find(name) ?? [])));
      this.#add({ type: 'split', sides });
      const text = sides.length === 0 ? 'the network is whole again' : 'the network is split';
      this.#add({ type: 'said', kind: sides.length === 0 ? 'heal' : 'fault', text });
      return;
    }
    const member = 'member' in act ? world.find(act.member) : undefined;
    if (member !== undefined) this.#doTo(member, act);
  }

  #doTo(member: WorldMember, act: Act): void {
    const world = this.#world;
    const { name } = member;
    const isUp = member.core !== undefined;
    const tell = (kind: 'fault' | 'heal' | 'start' | 'client', text: string): void =>
      this.#add({ type: 'said', kind, member: name, text });
    const becomes = (state: 'running' | 'paused' | 'down'): void =>
      this.#add({ type: 'process', member: name, state });
    if (act.do === 'start' && !isUp) {
      tell('start', `${name} starts again`);
      becomes('running');
      // Derive the incarnation from the clock, so that it exceeds any that peers remember.
      world.start(member, { incarnation: 1 + Math.ceil(world.nowMs) });
      const others = world.members.filter((each) => each !== member && each.core !== undefined);
      if (others.length > 0) world.join(member, ...others.slice(0, 3));
    }
    if (!isUp) return;
    if (act.do === 'kill') {
      tell('fault', `${name} is killed`);
      world.crash(member);
      becomes('down');
    } else if (act.do === 'pause' && !member.paused) {
      tell('fault', `${name} stands still`);
      world.pause(member);
      becomes('paused');
    } else if (act.do === 'resume' && member.paused) {
      tell('heal', `${name} goes on`);
      becomes('running');
      world.resume(member);
    } else if (act.do === 'write' && !member.paused) {
      tell('client', `${name} is told: ${act.value}`);
      this.#tellNews(member, act.value);
    }
  }

  #tellNews(member: WorldMember, value: string): void {
    const name = `news ${this.#news.length + 1}.`;
    const payload = new TextEncoder().encode(value);
    this.#news.push({ value, mark: new TextEncoder().encode(name) });
    this.#world.command(member, { type: 'user-event', name, payload });
  }

  #add(fact: Fact): void {
    const atMs = Math.round((this.#world.nowMs - this.#startMs!) * 1_000) / 1_000;
    this.events.push({ ...fact, atMs });
  }
}

/** Yields to the browser's event loop. */
function breath(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve));
}

function includes(bytes: Uint8Array, part: Uint8Array): boolean {
  for (let at = bytes.indexOf(part[0]!); at >= 0; at = bytes.indexOf(part[0]!, at + 1)) {
    if (part.every((byte, index) => bytes[at + index] === byte)) return true;
  }
  return false;
}
