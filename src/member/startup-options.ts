/** Converts member options to the engine's startup options. */

import { withAdditions } from '../base/prototypes.ts';
import { type LogOptions, largestEntryBytes } from '../engine/log/settings.ts';
import { type EngineSettings, engineDefaults } from '../engine/settings.ts';
import type { Beginning, StartupOptions } from '../engine/startup.ts';
import type { Ports } from '../ports/ports.ts';
import type { MemberOptions } from './options.ts';
import { macsOf } from './secrets.ts';

/** Internal limits and timings. The defaults suit most members; tests make them small. */
export interface Tuning {
  readonly engine?: Partial<EngineSettings>;
  readonly log?: Omit<LogOptions, 'repair'>;
  /**
   * Whether only an operator changes the membership, and the cluster bootstraps exactly as
   * configured. Set for members that serve etcd clients.
   */
  readonly isOperated?: boolean;
  /**
   * Whether release 0.1 may have created this cluster. Called only when a setting or log entry that
   * 0.1 accepted is about to be rejected.
   */
  readonly isLegacy?: () => boolean;
  /** Hides additions to `Object.prototype` from the engine. Only for a member without user machines. */
  readonly hidesAdditions?: boolean;
  /** Set for a member of a self-managing cluster. */
  readonly isManaged?: boolean;
  /** See `ClusterOrigin`. Default false. */
  readonly hasMinimumLevel?: boolean;
  /** Whether the running member repeats disk operations that fail for a temporary reason. */
  readonly retriesDisk?: boolean;
  /** Whether a calm member wakes up and sends heartbeats less often; see engine/pace.ts. */
  readonly rests?: boolean;
  /** Replaces `peers`, `join` and `discovery` with the addresses of one known cluster. */
  readonly seeds?: { readonly clusterId: number; addresses(): readonly string[] };
}

export function startupOptions(
  ports: Ports,
  options: MemberOptions,
  about: { readonly advertise: string; readonly tuning: Tuning },
): Omit<StartupOptions, 'wake'> {
  const { advertise, tuning } = about;
  const { log, ...settings } = { ...engineDefaults, ...options.settings };
  const admits = options.admits ?? (() => true);
  const tickMs = options.tickMs ?? settings.tickMs;
  const engine = { ...settings, ...tuning.engine, tickMs };
  const logOptions = { ...log, ...tuning.log, repair: options.repair ?? false };
  // Reject a proposal that the log cannot hold, which would otherwise stop the member.
  const fits = largestEntryBytes(logOptions);
  if (engine.entryBytesMax > fits) engine.entryBytesMax = fits;
  return {
    name: options.name,
    address: advertise,
    moves: options.moves ?? true,
    admits: (address) => withAdditions(() => admits(address)),
    tags: options.tags ?? {},
    beginning: tuning.seeds
      ? { type: 'join', token: '', ...tuning.seeds }
      : beginningFrom(options, advertise),
    replaceLostDisk: options.replaceLostDisk ?? false,
    isOperated: tuning.isOperated ?? false,
    isManaged: tuning.isManaged ?? false,
    hasMinimumLevel: tuning.hasMinimumLevel ?? false,
    settings: engine,
    log: logOptions,
    random: ports.random,
    mac: macsOf(ports.crypto, options.secret),
  };
}

function beginningFrom(
  { name, peers, join = [], clusterToken: token = '', discovery }: MemberOptions,
  advertise: string,
): Beginning {
  if (join.length > 0) return { type: 'join', addresses: () => join, token };
  if (peers === undefined && discovery !== undefined) {
    return { type: 'join', addresses: () => discovery.addresses(), token };
  }
  const founders = peers ?? [{ name, address: advertise }];
  return { type: 'found', founders, token };
}
