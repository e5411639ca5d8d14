/**
 * Checks that all members have compatible protocol versions. Memberlist checks on each push/pull,
 * but its responder reports nothing, so an incompatible member appears to join and stays invisible.
 * Here both sides report the error.
 */
import type { ProtocolVersions } from './api.ts';
import { isGone, type MemberRecord } from './member-table.ts';
import type { PushPullNode } from './wire/messages.ts';

/** Our versions in wire order (min, max, current): memberlist 1, 5, 2 and Serf 2, 5, 5. */
export const ourVersions: Uint8Array = Uint8Array.of(1, 5, 2, 2, 5, 5);

/** The first protocol versions that support TCP pings, nacks and checksums. */
export const protocolOf = { tcpPing: 3, nack: 4, checksum: 5 } as const;

export function readVersions(bytes: Uint8Array): ProtocolVersions {
  return {
    protocolMin: bytes[0] ?? 0,
    protocolMax: bytes[1] ?? 0,
    protocolCurrent: bytes[2] ?? 0,
    delegateMin: bytes[3] ?? 0,
    delegateMax: bytes[4] ?? 0,
    delegateCurrent: bytes[5] ?? 0,
  };
}

/** Whether the versions in an alive message are well formed. */
export function areVersionsSound(bytes: Uint8Array): boolean {
  const { protocolMin, protocolMax } = readVersions(bytes);
  return protocolMin > 0 && protocolMax > 0 && protocolMin <= protocolMax;
}

/**
 * Returns why the two sides cannot form one cluster, or `undefined` if they can. Every listed
 * member, even a dead one, must use a version that all live members support.
 */
export function incompatibility(
  ours: Iterable<MemberRecord>,
  theirs: readonly PushPullNode[],
): string | undefined {
  const listed = [...ours].map((record) => ({
    name: record.name,
    alive: !isGone(record) && record.state === 'alive',
    versions: readVersions(record.versions),
  }));
  for (const node of theirs) {
    const versions = readVersions(node.versions);
    // A member without versions predates versioning, and memberlist accepts it.
    if (node.versions.length === 0) continue;
    listed.push({ name: node.name, alive: node.state === 'alive', versions });
  }
  let [protocolLow, protocolHigh, delegateLow, delegateHigh] = [0, 255, 0, 255];
  for (const { alive, versions } of listed) {
    if (!alive) continue;
    protocolLow = Math.max(protocolLow, versions.protocolMin);
    protocolHigh = Math.min(protocolHigh, versions.protocolMax);
    delegateLow = Math.max(delegateLow, versions.delegateMin);
    delegateHigh = Math.min(delegateHigh, versions.delegateMax);
  }
  for (const { name, versions } of listed) {
    const { protocolCurrent, delegateCurrent } = versions;
    if (protocolCurrent < protocolLow || protocolCurrent > protocolHigh) {
      return `member '${name}' speaks protocol ${protocolCurrent}, but the cluster supports only ${protocolLow} … ${protocolHigh}`;
    }
    if (delegateCurrent < delegateLow || delegateCurrent > delegateHigh) {
      return `member '${name}' speaks Serf protocol ${delegateCurrent}, but the cluster supports only ${delegateLow} … ${delegateHigh}`;
    }
  }
  return undefined;
}
