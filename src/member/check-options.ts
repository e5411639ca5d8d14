/**
 * Validates member options before startup. A wrong option or peer list would otherwise cause a
 * silent hang or unexpected behaviour.
 */

import { QuorateError } from '../base/errors.ts';
import { kindsOf, type NamesOf, readOptions, wrongValue } from '../base/known-options.ts';
import { withoutCredentials } from '../base/quoting.ts';
import { logSettings } from '../engine/log/settings.ts';
import { isWildcard, parseAddress } from '../engine/peers/address.ts';
import { engineDefaults } from '../engine/settings.ts';
import { type MemberOptions, memberOptionNames, type PeerOption } from './options.ts';

const settings = kindsOf({ ...engineDefaults, log: logSettings() });

/**
 * @param known the names of options, where there are more than a member's
 * @throws QuorateError `invalid-config`
 */
export function readMemberOptions<Options extends Partial<MemberOptions>>(
  given: Options,
  known: NamesOf<MemberOptions> = memberOptionNames,
): Options {
  const options = readOptions(given, { ...known, settings });
  checkPeers(options.name, options.peers);
  checkJoin(options.join);
  const { tickMs = 0, settings: { replica, peers, ...others } = {} } = options;
  for (const [name, value] of Object.entries({ ...peers, ...replica, ...others, tickMs }))
    if (Number(value) < 0) throw wrongValue(name, value, '0 or more');
  return options;
}

/**
 * @param own the name of the member being configured
 * @throws QuorateError `invalid-config`, describing the problem and the expected value
 */
export function checkPeers(
  own: string | undefined,
  peers: readonly PeerOption[] | undefined,
): void {
  if (peers === undefined) return;
  const names = new Set<string>();
  const at = new Map<string, string>();
  for (const peer of peers as readonly PeerOption[]) {
    const { name, address } = Object(peer) as Partial<PeerOption>;
    if (!isText(name) || !isText(address)) throw noPeer(peer);
    const { host, port } = parseAddress(address);
    if (names.has(name)) throw invalid('peers', `duplicate member name ${name}`);
    if (at.has(address)) throw invalid('peers', `${at.get(address)} and ${name} share ${address}`);
    // A member's own address may be a wildcard, because it can detect the real one.
    if (name !== own && (isWildcard(host) || port === 0)) {
      throw invalid(
        'peers',
        `${address}, the address of ${name}, is not one that peers can connect to`,
      );
    }
    names.add(name);
    at.set(address, name);
  }
}

/** @throws QuorateError `invalid-config` if a non-empty list has no valid address */
function checkJoin(join: readonly string[] | undefined): void {
  if (join === undefined) return;
  // A list split from an environment variable may contain a harmless empty entry.
  const [wrong, ...more] = join.map(faultOf);
  if (wrong !== undefined && !more.includes(undefined)) throw wrong;
}

function faultOf(address: string): unknown {
  try {
    parseAddress(address);
    return undefined;
  } catch (error) {
    return error;
  }
}

function isText(value: unknown): value is string {
  return typeof value === 'string' && value !== '';
}

function noPeer(given: unknown): QuorateError {
  const right = "expected an array of members such as { name: 'a', address: '10.0.0.1:7000' }";
  return invalid(
    'peers',
    `${right}, got ${withoutCredentials(String(JSON.stringify(given)), 200)}`,
  );
}

function invalid(setting: string, problem: string): QuorateError {
  return new QuorateError('invalid-config', `\`${setting}\`: ${problem}`, { details: { setting } });
}
