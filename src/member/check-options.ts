/**
 * Validates member options before startup. A wrong option or peer list would otherwise cause a
 * silent hang or unexpected behaviour.
 */

import { QuorateError } from '../base/errors.ts';
import {
  checkOptions,
  type NamesOf,
  warnUnknownFields,
  wrongValue,
} from '../base/known-options.ts';
import { readOptions } from '../base/lenient-options.ts';
import { withoutCredentials } from '../base/quoting.ts';
import { warnOnce } from '../base/warnings.ts';
import { logSettings } from '../engine/log/settings.ts';
import { isWildcard, parseAddress } from '../engine/peers/address.ts';
import { engineDefaults } from '../engine/settings.ts';
import { warnAboutLinkTls } from '../ports/access-fields.ts';
import {
  type MemberOptions,
  type MemberSettings,
  memberOptionNames,
  type PeerOption,
} from './options.ts';

/**
 * The strict check, for `openStore`, which has validated its options since it was released.
 * @param known the names of options, where there are more than a member's
 * @throws QuorateError `invalid-config`
 */
export function checkMemberOptions(
  options: Partial<MemberOptions>,
  known: NamesOf<MemberOptions> = memberOptionNames,
  isStrict = false,
): void {
  checkOptions(options, known, isStrict);
  warnAboutFields(options);
  checkPeers(options.name, options.peers);
  checkJoin(options.join);
  const { settings = {} } = options;
  checkOptions(settings, { ...engineDefaults, log: true }, isStrict);
  const { log = {}, replica = {}, peers = {} } = settings;
  checkOptions(log, logSettings(), isStrict);
  checkOptions(replica, { ...engineDefaults.replica }, isStrict);
  checkOptions(peers, { ...engineDefaults.peers }, isStrict);
  const { tickMs = 0 } = options;
  for (const [name, value] of Object.entries({ ...peers, ...replica, ...settings, tickMs })) {
    if (Number(value) < 0) throw wrongValue(name, value, '0 or more');
  }
}

/**
 * The options of `openMember`, accepting everything that worked in release 0.1.
 * @param isExisting whether the directory holds a member, which needs neither `peers` nor `join`
 * @throws QuorateError `invalid-config`
 */
export function readMemberOptions<Options extends Partial<MemberOptions>>(
  given: Options,
  isExisting = false,
): Options {
  const read = readOptions(given, memberOptionNames, ['discovery', 'logger', 'tickMs']);
  const options: Options = Object.setPrototypeOf(
    {
      ...read,
      // Callers may write `condition && value`, so a falsy value can stand for an unset option.
      peers: read.peers ?? undefined,
      join: read.join || undefined,
      tls: read.tls || undefined,
      settings: readSettings(read.settings ?? {}),
    },
    Object.getPrototypeOf(read),
  );
  warnAboutFields(options);
  const tickMs = options.tickMs ?? options.settings?.tickMs ?? 0;
  if (tickMs < 0) throw wrongValue('tickMs', tickMs, '0 or more');
  try {
    checkPeers(options.name, options.peers);
    checkJoin(options.join);
  } catch (error) {
    if (!isExisting || !(error instanceof QuorateError) || !Array.isArray(options.peers ?? []))
      throw error;
    const text = `\`peers\` or \`join\` would be rejected for a new data directory: ${error.message}`;
    warnOnce(text, options.logger ?? undefined);
  }
  return options;
}

function warnAboutFields({ tls, peers, deadMembers }: Partial<MemberOptions>): void {
  warnAboutLinkTls(tls);
  warnUnknownFields('`deadMembers`', deadMembers, ['afterMs', 'decide']);
  for (const peer of Array.isArray(peers) ? peers : [])
    warnUnknownFields('a peer', peer, ['name', 'address']);
}

function readSettings(given: MemberSettings): MemberSettings {
  const strict = ['tickMs', 'electionTicks', 'heartbeatTicks'];
  const settings = { ...readOptions(given, { ...engineDefaults, log: true }, strict) };
  const { log, replica, peers } = settings;
  if (log) settings.log = readOptions(log, logSettings());
  if (replica) settings.replica = readOptions(replica, { ...engineDefaults.replica });
  if (peers) settings.peers = readOptions(peers, { ...engineDefaults.peers });
  for (const [name, value] of Object.entries({ ...peers, ...replica, ...settings })) {
    if (typeof value !== 'number' || !(value < 0)) continue;
    const error = wrongValue(name, value, '0 or more');
    if (strict.includes(name)) throw error;
    warnOnce(error.message);
  }
  return settings;
}

/**
 * `close` took no argument in release 0.1, so existing code may pass it as a callback. It may then
 * receive a signal name, an error or an event.
 */
export function readGraceMs(given: { readonly graceMs?: number }): number | undefined {
  if (Object.prototype.toString.call(given) !== '[object Object]') return undefined;
  const { graceMs } = readOptions(given, { graceMs: 'number' });
  return typeof graceMs === 'number' && !Number.isNaN(graceMs) ? graceMs : undefined;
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
  if (!Array.isArray(peers)) throw noPeer(peers);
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
  if (!Array.isArray(join)) throw invalid('join', "expected an array such as ['10.0.0.1:7000']");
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
