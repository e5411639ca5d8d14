/**
 * `quorate gossip`: runs a gossip agent, with the applicable flags of `serf agent`. It serves
 * Serf's agent RPC, so `serf members`, `serf event` and the other Serf commands work.
 *
 * As in Serf, SIGINT leaves the cluster and SIGTERM does not: service managers send SIGTERM for a
 * restart, after which the agent should rejoin.
 */
import { durationMs } from '../base/duration.ts';
import { QuorateError } from '../base/errors.ts';
import type { GossipConfig, PresetName } from '../gossip/api.ts';
import { createGossipKey, openGossip } from '../gossip.ts';
import type { LineLevel } from '../ports/levelled-logger.ts';
import { type ParsedFlags, parseFlags } from './flags.ts';
import { jsonLineLogger, textLogger } from './text-logger.ts';

export const gossipUsage = `quorate gossip [flags]      run a gossip agent
quorate gossip keygen       print a new encryption key

  --node NAME            name, unique in the cluster (the host name)
  --bind ADDR            address for gossip, UDP and TCP (127.0.0.1:7946)
  --advertise ADDR       address that other agents connect to (the bind address)
  --join ADDR            agent to join at startup; may be repeated
  --retry-join ADDR      agent to join, retrying until it succeeds; may be repeated
  --retry-interval TIME  delay between join attempts (30s)
  --retry-max N          maximum join attempts (0: unlimited)
  --replay               replay events from before the join; with --snapshot, only missed ones
  --tag KEY=VALUE        tag of this agent; may be repeated
  --encrypt KEY          base64 key that encrypts all traffic
  --keyring-file FILE    file that persists the keys, in Serf's format
  --profile NAME         lan, wan or local (lan)
  --rpc-addr ADDR        address of the agent RPC (127.0.0.1:7373); none disables it
  --rpc-auth KEY         authentication key for RPC clients
  --snapshot FILE        file that persists the state needed to rejoin after a restart
  --rejoin               rejoin even after having left
  --leave-on-terminate   leave the cluster gracefully on SIGTERM
  --skip-leave-on-interrupt  stop on Ctrl-C without leaving the cluster
  --log-level LEVEL      debug, info, warn or err (info)
  --strict-security      reject non-loopback addresses without encryption
  --json                 write logs as JSON

  Example: quorate gossip --node b --bind 127.0.0.2:7946 --join 127.0.0.1:7946`;

const kinds = {
  node: 'text',
  bind: 'text',
  advertise: 'text',
  join: 'list',
  'retry-join': 'list',
  'retry-interval': 'text',
  'retry-max': 'number',
  replay: 'switch',
  tag: 'list',
  encrypt: 'text',
  'keyring-file': 'text',
  profile: 'text',
  'rpc-addr': 'text',
  'rpc-auth': 'text',
  snapshot: 'text',
  rejoin: 'switch',
  'leave-on-terminate': 'switch',
  'skip-leave-on-interrupt': 'switch',
  'log-level': 'text',
  'strict-security': 'switch',
  json: 'switch',
} as const;

/** Runs the command; resolves with the exit code once the agent has ended. */
export async function gossipCommand(args: readonly string[]): Promise<number> {
  const { flags, positionals } = parseFlags(args, kinds);
  if (positionals[0] === 'keygen') {
    console.log(createGossipKey());
    return 0;
  }
  if (positionals.length > 0)
    throw new QuorateError('invalid-config', `unexpected argument "${positionals[0]}"`);
  const makeLogger = flags.json ? jsonLineLogger : textLogger;
  const logger = makeLogger(logLevel(flags['log-level']), (line) => console.log(line));
  const stopping = new AbortController();
  let shouldLeave = false;
  const interrupted = (): void => {
    shouldLeave = !flags['skip-leave-on-interrupt'];
    stopping.abort();
  };
  const terminated = (): void => {
    shouldLeave = flags['leave-on-terminate'];
    stopping.abort();
  };
  // A repeated signal has no handler, so it terminates the process immediately.
  process.once('SIGINT', interrupted);
  process.once('SIGTERM', terminated);
  try {
    const gossip = await openGossip({ ...configOf(flags), logger, signal: stopping.signal });
    const end = (): void => {
      logger.info({}, shouldLeave ? 'leaving the cluster' : 'stopping without leaving the cluster');
      void (shouldLeave ? gossip.leave() : gossip.close());
    };
    if (stopping.signal.aborted) end();
    else stopping.signal.addEventListener('abort', end, { once: true });
    const { reason, error } = await gossip.closed;
    if (error !== undefined) logger.error({ err: error }, 'the agent has failed');
    return reason === 'failed' ? 1 : 0;
  } catch (error) {
    if (stopping.signal.aborted) return 0;
    throw error;
  } finally {
    process.off('SIGINT', interrupted);
    process.off('SIGTERM', terminated);
  }
}

function configOf(flags: ParsedFlags<typeof kinds>['flags']): GossipConfig {
  const text = <Name extends string>(name: Name, value: string | undefined) =>
    (value === undefined ? {} : { [name]: value }) as { [Key in Name]?: string };
  const rpc = flags['rpc-addr'] ?? '127.0.0.1:7373';
  const retryJoin = {
    addresses: flags['retry-join'],
    intervalMs: durationMs(flags['retry-interval'] ?? '30s', '-retry-interval'),
    attemptsMax: flags['retry-max'] ?? 0,
  };
  return {
    ...text('name', flags.node),
    ...text('bind', flags.bind),
    ...text('advertise', flags.advertise),
    ...text('key', flags.encrypt),
    ...text('keyringPath', flags['keyring-file']),
    ...text('rpcAuthKey', flags['rpc-auth']),
    ...text('snapshotPath', flags.snapshot),
    ...(flags.profile === undefined ? {} : { preset: flags.profile as PresetName }),
    join: flags.join,
    retryJoin,
    ignoreOldEvents: !flags.replay,
    tags: Object.fromEntries(flags.tag.map(splitTag)),
    ...(rpc === 'none' ? {} : { rpc }),
    rejoinAfterLeave: flags.rejoin,
    // Serf listens without a key.
    ...(flags['strict-security'] ? { strictSecurity: true } : { allowInsecure: true }),
  };
}

function splitTag(text: string): [string, string] {
  const at = text.indexOf('=');
  if (at < 1) throw new QuorateError('invalid-config', `-tag: "${text}" is not KEY=VALUE`);
  return [text.slice(0, at), text.slice(at + 1)];
}

function logLevel(text = 'info'): LineLevel {
  const levels: Readonly<Record<string, LineLevel>> = {
    trace: 'debug',
    debug: 'debug',
    info: 'info',
    warn: 'warn',
    err: 'error',
    error: 'error',
  };
  const level = Object.hasOwn(levels, text.toLowerCase()) ? levels[text.toLowerCase()] : undefined;
  if (level === undefined) throw new QuorateError('invalid-config', `unknown log level "${text}"`);
  return level;
}
