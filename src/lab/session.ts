/**
 * A laboratory session: a seed and a list of timed actions, which reproduce the same events byte
 * for byte. Sessions are shared in untrusted links, so they are validated strictly and contain only
 * names, times and short strings.
 */
import { QuorateError } from '../base/errors.ts';

/** An action on a cluster. */
export type Act =
  | {
      readonly do: 'kill' | 'start' | 'pause' | 'resume' | 'wipe' | 'remove' | 'transfer';
      readonly member: string;
    }
  | { readonly do: 'add' }
  /** Affects both directions between two members. */
  | { readonly do: 'cut' | 'slow' | 'mend'; readonly from: string; readonly to: string }
  /** Partitions the network into sides. An empty list heals it. */
  | { readonly do: 'split'; readonly sides: readonly (readonly string[])[] }
  | { readonly do: 'write'; readonly member: string; readonly key: string; readonly value: string };

/** An action and its time, in whole virtual milliseconds. */
export type TimedAction = Act & { readonly atMs: number };

export interface Session {
  /** `raft` for a replicated cluster, `gossip` for gossip-only members. */
  readonly kind: 'raft' | 'gossip';
  /** 0 … 2^53 − 1. */
  readonly seed: number;
  readonly members: number;
  /** In chronological order. */
  readonly actions: readonly TimedAction[];
}

/** The content of a shared URL: a session and a playback position in it. */
export interface SessionLink extends Session {
  /** The guided tour that is being shown. */
  readonly tour?: string | undefined;
  /** The playback position, as an event count. */
  readonly event?: number;
}

export const actionsMax = 500;
/** Enough for the most actions with the longest texts. */
const linkCharactersMax = 400_000;
/** An hour. */
export const timeMsMax = 3_600_000;
const eventMax = 10_000_000;
const membersMax = { raft: 7, gossip: 100 } as const;
const sidesMax = 10;

/** Each action's arguments, in the order in which a shared URL lists them. */
const fields = {
  kill: ['member'],
  start: ['member'],
  pause: ['member'],
  resume: ['member'],
  wipe: ['member'],
  remove: ['member'],
  transfer: ['member'],
  add: [],
  cut: ['from', 'to'],
  slow: ['from', 'to'],
  mend: ['from', 'to'],
  split: ['sides'],
  write: ['member', 'key', 'value'],
} as const satisfies Record<Act['do'], readonly string[]>;

const isName = (text: string): boolean => /^[a-z]\d{0,2}$/.test(text);
/** Strings are displayed verbatim. Of the invisible characters, only the joiners and tags of emoji and scripts may occur. */
const hidden = /[\p{Cc}\p{Cs}\p{Zl}\p{Zp}[\p{Cf}--[\u200C\u200D\u{E0020}-\u{E007F}]]]/gv;
const shown = (text: string): string => [...text.replace(hidden, '\uFFFD')].slice(0, 40).join('');
const isShort = (text: string): boolean => text !== '' && shown(text) === text;

/** The action, with only what a link can hold. */
export function linkable(act: Act): Act {
  if (act.do === 'split') return { ...act, sides: act.sides.filter((side) => side.length > 0) };
  return act.do === 'write' ? { ...act, key: shown(act.key), value: shown(act.value) } : act;
}

/**
 * Encodes a session and playback position as a short, readable URL fragment, without the `#`.
 * Separator characters are escaped within values.
 */
export function encodeLink({ kind, seed, members, tour, event, actions }: SessionLink): string {
  const parts = [
    `lab=${kind}`,
    `seed=${seed}`,
    `members=${members}`,
    ...(tour === undefined ? [] : [`tour=${tour}`]),
    ...(event === undefined ? [] : [`event=${event}`]),
    ...(actions.length === 0 ? [] : [`do=${actions.map(encodeAction).join(';')}`]),
  ];
  return parts.join('&');
}

function encodeAction(action: TimedAction): string {
  const given: Record<string, string | number | readonly (readonly string[])[]> = action;
  const values = fields[action.do].map((field) => {
    const value = given[field]!;
    if (typeof value !== 'object') return encodeURIComponent(value);
    return value.map((side) => side.join(',')).join('/');
  });
  return [action.atMs, action.do, ...values].join(':');
}

/**
 * Parses a URL fragment, with or without the `#`.
 *
 * @throws QuorateError `link-damaged` for input that {@link encodeLink} could not have produced
 */
export function decodeLink(fragment: string): SessionLink {
  const text = fragment.replace(/^#/, '');
  if (text.length > linkCharactersMax) throw invalidLink('it is too long');
  const parameters = new Map<string, string>();
  for (const part of text.split('&')) {
    const [, name = '', value = ''] = /^([a-z]+)=(.*)$/s.exec(part) ?? [];
    if (!['lab', 'seed', 'members', 'tour', 'event', 'do'].includes(name) || parameters.has(name)) {
      throw invalidLink(`unknown parameter: ${part.slice(0, 40)}`);
    }
    parameters.set(name, value);
  }
  const kind = parameters.get('lab');
  if (kind !== 'raft' && kind !== 'gossip')
    throw invalidLink('the laboratory type is missing or unknown');
  const tour = parameters.get('tour');
  if (tour !== undefined && !/^[a-z-]{1,30}$/.test(tour)) throw invalidLink('invalid tour name');
  const event = parameters.get('event');
  const actions = parameters.get('do');
  return {
    kind,
    seed: numberIn(parameters.get('seed'), 'seed', [0, Number.MAX_SAFE_INTEGER]),
    members: numberIn(parameters.get('members'), 'members', [1, membersMax[kind]]),
    actions: actions === undefined ? [] : decodeActions(actions),
    ...(tour === undefined ? {} : { tour }),
    ...(event === undefined ? {} : { event: numberIn(event, 'event', [0, eventMax]) }),
  };
}

function decodeActions(text: string): TimedAction[] {
  const parts = text.split(';');
  if (parts.length > actionsMax) throw invalidLink(`it has more than ${actionsMax} actions`);
  let lastMs = 0;
  return parts.map((part) => {
    const [at, name = '', ...values] = part.split(':');
    const atMs = numberIn(at, 'time', [lastMs, timeMsMax]);
    lastMs = atMs;
    if (!Object.hasOwn(fields, name)) throw invalidLink(`unknown action ${name.slice(0, 20)}`);
    const names: readonly string[] = fields[name as Act['do']];
    if (values.length !== names.length) throw invalidLink(`wrong number of arguments for ${name}`);
    const decoded = names.map((field, index) => [field, decodeValue(field, values[index]!)]);
    return { atMs, do: name, ...Object.fromEntries(decoded) } as TimedAction;
  });
}

function decodeValue(field: string, text: string): string | string[][] {
  if (field === 'sides') {
    const sides = text === '' ? [] : text.split('/').map((side) => side.split(','));
    if (sides.length <= sidesMax && sides.flat().every(isName)) return sides;
    throw invalidLink('a partition has invalid member names');
  }
  const isText = field === 'key' || field === 'value';
  let value: string;
  try {
    value = decodeURIComponent(text);
  } catch {
    throw invalidLink(`its ${field} is not correctly URL-encoded`);
  }
  if (!(isText ? isShort : isName)(value)) throw invalidLink(`its ${field} is invalid`);
  return value;
}

function numberIn(
  text: string | undefined,
  what: string,
  [min, max]: readonly [number, number],
): number {
  const value = /^(0|[1-9]\d{0,15})$/.test(text ?? '') ? Number(text) : Number.NaN;
  if (value >= min && value <= max) return value;
  throw invalidLink(`its ${what} is not an integer in ${min} … ${max}`);
}

function invalidLink(why: string): QuorateError {
  return new QuorateError('link-damaged', `invalid laboratory link: ${why}`);
}
