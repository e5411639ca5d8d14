/**
 * `quorate serve`: an etcd server, with etcd's flags, environment variables and configuration file. It
 * shuts down cleanly on SIGINT and SIGTERM.
 */

import { QuorateError } from '../base/errors.ts';
import { etcdVersion } from '../base/etcd-version.ts';
import { version } from '../base/version.ts';
import { openServer, readServerSettings, type Server, tellServiceManager } from '../server.ts';
import { onStopSignal } from './daemon.ts';

export const serveUsage = `quorate serve [flags]       run a server that accepts etcd's clients and configuration

  --name NAME                        this member's name (default)
  --data-dir DIR                     data directory (NAME.etcd)
  --listen-client-urls URLS          URLs to listen on for clients (http://localhost:2379)
  --advertise-client-urls URLS       client URLs to advertise
  --listen-peer-urls URL             URL to listen on for peers (http://localhost:2380)
  --initial-advertise-peer-urls URL  peer URL to advertise
  --initial-cluster NAME=URL,…       initial members of the cluster
  --initial-cluster-state STATE      new, or existing to join the members in --initial-cluster
  --initial-cluster-token TEXT       distinguishes clusters (etcd-cluster)
  --cert-file, --key-file, --trusted-ca-file, --client-cert-auth, and the same with --peer-
  --auth-token simple | jwt,pub-key=FILE,priv-key=FILE,sign-method=RS256,ttl=5m
  --config-file FILE                 YAML or JSON; other flags and the environment are ignored
  --strict-security                  reject non-loopback addresses without TLS
  --dual-stack                       0.0.0.0 accepts IPv6 connections too, as in etcd
  --peer-tls-from-urls               peers use TLS only with https:// URLs, as in etcd
  --repair                           start with a corrupt log, and refetch it from the other members
  ETCD_NAME or QUORATE_NAME in the environment sets --name, and so on.
  Other etcd flags are accepted too; those that have no effect are logged.

  Example: quorate serve --name a --data-dir /var/lib/quorate/a`;

/** Runs the command; resolves with the exit code once the server has ended. */
export async function serveCommand(args: readonly string[]): Promise<number> {
  // Tools that start etcd first run it with `--version` and parse this line.
  if (['-version', '--version'].includes(args[0] ?? '')) {
    console.log(`etcd Version: ${etcdVersion}\nQuorate Version: ${version}`);
    return 0;
  }
  const opening = new AbortController();
  let stop = (): void => opening.abort();
  onStopSignal(() => {
    void notify('STOPPING=1');
    stop();
  });
  const settings = await readServerSettings(args, process.env);
  let server: Server;
  try {
    const listening = (): void => void notify('READY=1');
    server = await openServer(settings, { signal: opening.signal, listening });
  } catch (error) {
    if (opening.signal.aborted) return 0;
    if (error instanceof QuorateError && error.code === 'removed-member') return reportExit(error);
    throw error;
  }
  stop = () => void server.close();
  if (opening.signal.aborted) stop();
  const error = await server.closed;
  await server.close();
  return error === null ? 0 : reportExit(error);
}

/** Prints the error and returns the exit code. */
function reportExit(error: QuorateError): number {
  console.error(`${error.message} (${error.code})`);
  if (error.code !== 'removed-member') return 1;
  console.error(
    'To rejoin after `etcdctl member add`, start with an empty data directory and ' +
      '--initial-cluster-state existing, or ETCD_INITIAL_CLUSTER_STATE=existing.',
  );
  // A removed member exits with 0, because restarting it would be pointless.
  return 0;
}

/** Notifies the service manager. A failure is reported, but does not stop the server. */
async function notify(text: string): Promise<void> {
  try {
    await tellServiceManager(text);
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    console.error(`Could not send ${text} to the service manager: ${reason}`);
  }
}
