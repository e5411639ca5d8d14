/**
 * Converts IP addresses between text and bytes. memberlist treats the 4-byte and 16-byte forms of
 * an IPv4 address as different. We compare only the text, and remember the form to pass it on.
 */
import type { Address } from '../api.ts';
import { WireError } from './wire-error.ts';

/** A member's address in the form that the member announced. */
export interface AnnouncedAddress {
  readonly address: Address;
  /** Whether it is IPv4 in 16 bytes, as from a Serf agent that binds to all addresses. */
  readonly isMapped?: boolean;
}

export function readAnnounced(ip: Uint8Array, port: number): AnnouncedAddress {
  const address = { host: formatIp(ip), port };
  return isMapped(ip) ? { address, isMapped: true } : { address };
}

export function announcedBytes({ address, isMapped }: AnnouncedAddress): Uint8Array {
  const ip = parseIp(address.host) ?? new Uint8Array(0);
  return isMapped ? Uint8Array.of(...mappedPrefix, ...ip) : ip;
}

const mappedPrefix = [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff];
const [dot, zero] = [0x2e, 0x30];

/** Parses a numeric IP address into bytes. Returns `undefined` if the text is not one. */
export function parseIp(text: string): Uint8Array | undefined {
  return text.includes(':') ? parseIpv6(text) : parseIpv4(text);
}

function parseIpv4(text: string): Uint8Array | undefined {
  const bytes = new Uint8Array(4);
  let [part, value, digits] = [0, 0, 0];
  for (let at = 0; at <= text.length; at++) {
    const code = at < text.length ? text.charCodeAt(at) : dot;
    if (code === dot) {
      if (digits === 0 || part > 3) return undefined;
      bytes[part++] = value;
      [value, digits] = [0, 0];
    } else {
      // Reject leading zeros, which some parsers read as octal.
      if (code < zero || code > zero + 9 || (digits > 0 && value === 0)) return undefined;
      value = value * 10 + code - zero;
      digits++;
      if (value > 255) return undefined;
    }
  }
  return part === 4 ? bytes : undefined;
}

function parseIpv6(text: string): Uint8Array | undefined {
  const halves = text.split('::');
  if (halves.length > 2) return undefined;
  const groupsOf = (half: string): number[] | undefined => {
    if (half === '') return [];
    const groups: number[] = [];
    const parts = half.split(':');
    for (const [index, part] of parts.entries()) {
      if (index === parts.length - 1 && part.includes('.')) {
        const tail = parseIpv4(part);
        if (tail === undefined) return undefined;
        groups.push((tail[0]! << 8) | tail[1]!, (tail[2]! << 8) | tail[3]!);
      } else {
        if (!/^[0-9a-fA-F]{1,4}$/.test(part)) return undefined;
        groups.push(Number.parseInt(part, 16));
      }
    }
    return groups;
  };
  const head = groupsOf(halves[0]!);
  const tail = halves.length === 2 ? groupsOf(halves[1]!) : [];
  if (head === undefined || tail === undefined) return undefined;
  const missing = 8 - head.length - tail.length;
  if (halves.length === 2 ? missing < 1 : missing !== 0) return undefined;
  const groups = [...head, ...new Array<number>(missing).fill(0), ...tail];
  const bytes = new Uint8Array(16);
  for (const [index, group] of groups.entries()) {
    bytes[index * 2] = group >> 8;
    bytes[index * 2 + 1] = group & 0xff;
  }
  return isMapped(bytes) ? bytes.slice(12) : bytes;
}

export function isMapped(bytes: Uint8Array): boolean {
  return bytes.length === 16 && mappedPrefix.every((byte, index) => bytes[index] === byte);
}

/** Formats 4 or 16 bytes as in RFC 5952. @throws WireError `bad-address` for other lengths. */
export function formatIp(bytes: Uint8Array): string {
  if (bytes.length === 4) return `${bytes[0]}.${bytes[1]}.${bytes[2]}.${bytes[3]}`;
  if (bytes.length !== 16) throw new WireError('bad-address');
  if (isMapped(bytes)) return formatIp(bytes.subarray(12));
  const groups: number[] = [];
  for (let index = 0; index < 16; index += 2) groups.push((bytes[index]! << 8) | bytes[index + 1]!);
  // The longest run of at least two zero groups (the first, on a tie) becomes "::".
  let runStart = -1;
  let runLength = 1;
  for (let start = 0; start < 8; start++) {
    let end = start;
    while (end < 8 && groups[end] === 0) end++;
    if (end - start > runLength) {
      runStart = start;
      runLength = end - start;
    }
  }
  const text = (from: number, to: number) =>
    groups
      .slice(from, to)
      .map((group) => group.toString(16))
      .join(':');
  if (runStart < 0) return text(0, 8);
  return `${text(0, runStart)}::${text(runStart + runLength, 8)}`;
}
