/** Decides whether a caller has opted in to `cluster`, without loading the code behind it. */
import type { ClusterOptions } from './options.ts';

/**
 * Earlier releases ignored an option called `cluster`. So a member with a `name` opts in only if
 * `cluster` has a key that locates the cluster, even one whose value is undefined.
 */
export function hasCluster<Options>(
  options: Options,
): options is Options & { readonly cluster: ClusterOptions } {
  if (typeof options !== 'object' || options === null || !Object.hasOwn(options, 'cluster'))
    return false;
  const { cluster, name } = options as { readonly cluster?: unknown; readonly name?: unknown };
  if (!cluster) return false;
  return name === undefined || ['bucket', 'dns'].some((key) => Object.hasOwn(Object(cluster), key));
}
