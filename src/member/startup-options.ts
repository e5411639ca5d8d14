/** Converts member options to the engine's startup options. */
import type { LogOptions } from '../engine/log/settings.ts';
import { type EngineSettings, engineDefaults } from '../engine/settings.ts';
import type { Beginning, StartupOptions } from '../engine/startup.ts';
import type { Ports } from '../ports/ports.ts';
import type { MemberOptions } from './options.ts';

/** Sizes and paces that are fit for most members as they are: tests make them small. */
export interface Tuning {
  readonly engine?: Partial<EngineSettings>;
  readonly log?: Omit<LogOptions, 'repair'>;
  /**
   * Whether members come and go only by an operator's word, and a cluster is founded as it was told:
   * so it is with those that serve etcd's clients.
   */
  readonly isOperated?: boolean;
  /** Whether 0.1 may have created this cluster. Called only before something would be rejected. */
  readonly isLegacy?: () => boolean;
}

export function startupOptions(
  ports: Ports,
  options: MemberOptions,
  about: { readonly advertise: string; readonly tuning: Tuning },
): Omit<StartupOptions, 'wake'> {
  const { advertise, tuning } = about;
  const { log, ...settings } = { ...engineDefaults, ...options.settings };
  const tickMs = options.tickMs ?? settings.tickMs;
  return {
    name: options.name,
    address: advertise,
    moves: options.moves ?? true,
    admits: options.admits ?? (() => true),
    tags: options.tags ?? {},
    beginning: beginningFrom(options, advertise),
    replaceLostDisk: options.replaceLostDisk ?? false,
    isOperated: tuning.isOperated ?? false,
    settings: { ...settings, ...tuning.engine, tickMs },
    log: { ...log, ...tuning.log, repair: options.repair ?? false },
    random: ports.random,
    mac: macFrom(ports, options.secret),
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

function macFrom({ crypto }: Ports, secret: string | undefined) {
  if (secret === undefined) return undefined;
  const key = new TextEncoder().encode(secret);
  return (bytes: Uint8Array) => crypto.hmacSha256(key, bytes);
}
