/**
 * The two places where a URL means more to etcd than to us. Matching etcd by default would open
 * servers that are closed today, so each has a flag, and a warning that names it.
 */
import { invalid } from '../../base/invalid.ts';
import type { Endpoint } from '../../etcd/urls.ts';
import type { Flags } from './flag-texts.ts';
import type { TlsFiles } from './tls-settings.ts';

/** The settings that these flags affect. */
interface Listeners {
  readonly listenClient: readonly Endpoint[];
  readonly listenClientHttp: readonly Endpoint[];
  readonly listenMetrics: readonly Endpoint[];
  readonly listenPeer: readonly Endpoint[];
  readonly peerTls: TlsFiles | undefined;
  readonly peerAutoTls: boolean;
  readonly warnings: readonly string[];
}

/** Applies `--dual-stack`. */
export function withFamilies<Settings extends Listeners>(
  settings: Settings,
  flags: Flags,
): Settings {
  const { listenClient, listenClientHttp, listenMetrics, listenPeer } = settings;
  const all = [...listenClient, ...listenClientHttp, ...listenMetrics, ...listenPeer];
  const urls = all.filter(isAnyIpv4).map(({ url }) => url);
  if (!flags.switch('dual-stack')) {
    if (urls.length === 0 || flags.isGiven('dual-stack')) return settings;
    const text = `${urls.join()} accepts only IPv4 connections: add --dual-stack to accept IPv6 too, as etcd does`;
    return { ...settings, warnings: [...settings.warnings, text] };
  }
  const widened = (each: Endpoint): Endpoint =>
    isAnyIpv4(each) ? { ...each, address: { ...each.address, host: '::' } } : each;
  return {
    ...settings,
    listenClient: listenClient.map(widened),
    listenClientHttp: listenClientHttp.map(widened),
    listenMetrics: listenMetrics.map(widened),
    listenPeer: listenPeer.map(widened),
  };
}

function isAnyIpv4({ address }: Endpoint): boolean {
  return address.host === '0.0.0.0';
}

/** Applies `--peer-tls-from-urls`. Throws `invalid-config`. */
export function withPeerScheme<Settings extends Listeners>(
  settings: Settings,
  flags: Flags,
): Settings {
  const { listenPeer, peerTls, peerAutoTls, warnings } = settings;
  const followsUrls = flags.switch('peer-tls-from-urls');
  const urls = listenPeer.filter(({ secure }) => !secure).map(({ url }) => url);
  if (urls.length === 0 || (peerTls === undefined && !peerAutoTls)) return settings;
  if (!followsUrls) {
    const text =
      `peer certificates make this member use TLS even on ${urls.join()}, so it cannot reach members ` +
      'without them: add --peer-tls-from-urls to use TLS only for https:// URLs, as etcd does';
    return { ...settings, warnings: [...warnings, text] };
  }
  if (urls.length < listenPeer.length)
    throw invalid('peer-tls-from-urls: listen-peer-urls must be all http:// or all https://');
  const text = `the peer certificates are not used, because ${urls.join()} is not an https:// URL`;
  return { ...settings, peerTls: undefined, peerAutoTls: false, warnings: [...warnings, text] };
}
