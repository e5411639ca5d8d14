/**
 * A laboratory session: a seed and a list of timed actions, which reproduce the same events byte
 * for byte. Sessions are shared in untrusted links, so they are validated strictly and contain only
 * names, times and short strings.
 */
import { QuorateError } from '../base/errors.ts';

/** Something that is done to a cluster. */
export type Act =
  | {
      readonly do: 'kill' | 'start' | 'pause' | 'resume' | 'wipe' | 'remove' | 'transfer';
      readonly member: string;
    }
  | { readonly do: 'add' }
  /** To both ways between two members. */
  | { readonly do: 'cut' | 'slow' | 'mend'; readonly from: string; readonly to: string }
  /** Members of different sides do not reach each other; without sides the network is whole again. */
  | { readonly do: 'split'; readonly sides: readonly (readonly string[])[] }
  | { readonly do: 'write'; readonly member: string; readonly key: string; readonly value: string };

/** An act, and when it was done: in whole virtual milliseconds. */
export type TimedAction = Act & { readonly atMs: number };

export interface Session {
  /** `raft`: members of a cluster; `gossip`: members that only talk. */
  readonly kind: 'raft' | 'gossip';
  /** 0 … 2^53 − 1. */
  readonly seed: number;
  readonly members: number;
  /** In order of time. */
  readonly deeds: readonly TimedAction[];
}

/** What a link leads to. */
export interface Place extends Session {
  /** The tour that one is on. */
  readonly tour?: string;
  /** After how many events one looks at it. */
  readonly event?: number;
}

export const deedsMax = 500;
const linkCharactersMax = 20_000;
/** An hour. */
const timeMsMax = 3_600_000;
const eventMax = 10_000_000;
const membersMax = { raft: 7, gossip: 100 } as const;
const sidesMax = 10;

/** What each act says beside its name, in the order of the link. */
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
/** Texts are shown as they are: nothing that cannot be seen, and not much. */
const isShort = (text: string): boolean => /^[^\p{C}\p{Zl}\p{Zp}]{1,40}$/u.test(text);

/**
 * A place as the fragment of a link, without its `#`: short, and readable. Between its parts stand only
 * characters that are escaped within them.
 */
export function encodeLink({ kind, seed, members, tour, event, deeds }: Place): string {
  const parts = [
    `lab=${kind}`,
    `seed=${seed}`,
    `members=${members}`,
    ...(tour === undefined ? [] : [`tour=${tour}`]),
    ...(event === undefined ? [] : [`event=${event}`]),
    ...(deeds.length === 0 ? [] : [`do=${deeds.map(encodeAction).join(';')}`]),
  ];
  return parts.join('&');
}

function encodeAction(deed: TimedAction): string {
  const values = fields[deed.do].map((field) => {
    const value = (deed as unknown as Record<string, string | readonly string[][]>)[field]!;
    if (typeof value === 'string') return encodeURIComponent(value);
    return value.map((side) => side.join(',')).join('/');
  });
  return [deed.atMs, deed.do, ...values].join(':');
}

/**
 * Reads the fragment of a link, with its `#` or without.
 *
 * @throws QuorateError `link-damaged` for everything that {@link encodeLink} would not have made
 */
export function decodeLink(fragment: string): Place {
  const text = fragment.replace(/^#/, '');
  if (text.length > linkCharactersMax) throw damaged('it is too long');
  const parts = new Map<string, string>();
  for (const part of text.split('&')) {
    const [, name = '', value = ''] = /^([a-z]+)=(.*)$/s.exec(part) ?? [];
    if (!['lab', 'seed', 'members', 'tour', 'event', 'do'].includes(name) || parts.has(name)) {
      throw damaged(`unknown parameter: ${part.slice(0, 40)}`);
    }
    parts.set(name, value);
  }
  const kind = parts.get('lab');
  if (kind !== 'raft' && kind !== 'gossip')
    throw damaged('the laboratory type is missing or unknown');
  const tour = parts.get('tour');
  if (tour !== undefined && !/^[a-z-]{1,30}$/.test(tour)) throw damaged('invalid tour name');
  const event = parts.get('event');
  const deeds = parts.get('do');
  return {
    kind,
    seed: numberIn(parts.get('seed'), 'seed', [0, Number.MAX_SAFE_INTEGER]),
    members: numberIn(parts.get('members'), 'members', [1, membersMax[kind]]),
    deeds: deeds === undefined ? [] : decodeActions(deeds),
    ...(tour === undefined ? {} : { tour }),
    ...(event === undefined ? {} : { event: numberIn(event, 'event', [0, eventMax]) }),
  };
}

function decodeActions(text: string): TimedAction[] {
  const parts = text.split(';');
  if (parts.length > deedsMax) throw damaged(`it has more than ${deedsMax} actions`);
  let lastMs = 0;
  return parts.map((part) => {
    const [at, name = '', ...values] = part.split(':');
    const atMs = numberIn(at, 'time', [lastMs, timeMsMax]);
    lastMs = atMs;
    if (!Object.hasOwn(fields, name)) throw damaged(`unknown action ${name.slice(0, 20)}`);
    const names: readonly string[] = fields[name as Act['do']];
    if (values.length !== names.length) throw damaged(`wrong number of arguments for ${name}`);
    const said = names.map((field, index) => [field, decodeValue(field, values[index]!)]);
    return { atMs, do: name, ...Object.fromEntries(said) } as TimedAction;
  });
}

function decodeValue(field: string, text: string): string | string[][] {
  if (field === 'sides') {
    const sides = text === '' ? [] : text.split('/').map((side) => side.split(','));
    if (sides.length <= sidesMax && sides.flat().every(isName)) return sides;
    throw damaged('a partition has invalid member names');
  }
  const isText = field === 'key' || field === 'value';
  let value: string;
  try {
    value = decodeURIComponent(text);
  } catch {
    throw damaged(`its ${field} is not correctly URL-encoded`);
  }
  if (!(isText ? isShort : isName)(value)) throw damaged(`its ${field} is invalid`);
  return value;
}

function numberIn(
  text: string | undefined,
  what: string,
  [min, max]: readonly [number, number],
): number {
  const value = /^(0|[1-9]\d{0,15})$/.test(text ?? '') ? Number(text) : Number.NaN;
  if (value >= min && value <= max) return value;
  throw damaged(`its ${what} is not an integer in ${min} … ${max}`);
}

function damaged(why: string): QuorateError {
  return new QuorateError('link-damaged', `invalid laboratory link: ${why}`);
}
