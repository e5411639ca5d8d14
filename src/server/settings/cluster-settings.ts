/**
 * Bootstrap and join settings. As in etcd, they apply only until the data directory is initialized.
 * After that the stored membership is used, since both it and the flags may have changed.
 */

import { invalid } from '../../base/invalid.ts';
import { quotable } from '../../base/quoting.ts';
import { parseUrls, sameEndpoint } from '../../etcd/urls.ts';
import type { Flags } from './flag-texts.ts';

export interface ClusterSettings {
  /** The URLs that peers use to reach this member. */
  readonly advertisePeerUrls: readonly string[];
  /** The initial members of the cluster, including this one. */
  readonly initialCluster: readonly { readonly name: string; readonly url: string }[];
  readonly initialClusterState: 'new' | 'existing';
  readonly clusterToken: string;
}

/**
 * @param isThere whether the data directory already holds a member
 * @throws QuorateError `invalid-config`
 */
export function clusterSettings(flags: Flags, name: string, isThere: boolean): ClusterSettings {
  const advertisePeerUrls = flags.list('initial-advertise-peer-urls');
  const initialClusterState = flags.text('initial-cluster-state').toLowerCase();
  if (initialClusterState !== 'new' && initialClusterState !== 'existing') {
    throw invalid(`initial-cluster-state must be new or existing, not "${initialClusterState}"`);
  }
  const given = flags.list('initial-cluster');
  const texts = given.length > 0 ? given : advertisePeerUrls.map((url) => `${name}=${url}`);
  const settings: ClusterSettings = {
    advertisePeerUrls,
    initialCluster: isThere ? texts.flatMap(founderIfValid) : texts.map(founder),
    initialClusterState,
    clusterToken: flags.text('initial-cluster-token'),
  };
  if (!isThere) checkBeginning(name, settings);
  return settings;
}

function founder(text: string): ClusterSettings['initialCluster'][number] {
  const at = text.indexOf('=');
  if (at < 1) throw invalid(`initial-cluster: "${quotable(text)}" is not NAME=URL`);
  const url = text.slice(at + 1);
  parseUrls([url], 'initial-cluster');
  return { name: text.slice(0, at), url };
}

/**
 * Parses an `--initial-cluster` entry for a member that already exists. A valid one may still help
 * to find peers, and an invalid one is ignored.
 */
function founderIfValid(text: string): ClusterSettings['initialCluster'] {
  try {
    return [founder(text)];
  } catch {
    return [];
  }
}

function checkBeginning(name: string, settings: ClusterSettings): void {
  const { initialCluster, advertisePeerUrls } = settings;
  const twice = initialCluster.find(({ url }, at) =>
    initialCluster.slice(0, at).some((other) => sameText(other.url, url)),
  );
  if (twice !== undefined) {
    throw invalid(`initial-cluster has duplicate url: ${twice.name}=${twice.url}`);
  }
  const own = initialCluster.filter((member) => member.name === name);
  if (own.length === 0) {
    throw invalid(`couldn't find local name "${name}" in the initial cluster configuration`);
  }
  const urls = own.map(({ url }) => url);
  if (!advertisePeerUrls.some((url) => urls.some((other) => sameEndpoint(url, other)))) {
    throw invalid(
      `--initial-cluster has ${name}=${urls.join()} but missing from ` +
        `--initial-advertise-peer-urls=${advertisePeerUrls.join()}`,
    );
  }
  const others = initialCluster.some((member) => member.name !== name);
  if (settings.initialClusterState === 'existing' && !others) {
    throw invalid(
      'cannot fetch cluster info from peer urls: initial-cluster-state is existing, and ' +
        'initial-cluster lists no other member',
    );
  }
}

/** Compares without DNS: two names that resolve to one address may still mean different members. */
function sameText(a: string, b: string): boolean {
  return new URL(a).href === new URL(b).href;
}
