/** Decides whether a caller has opted in to `cluster`, without loading the code behind it. */
import { wrongValue } from '../base/known-options.ts';
import type { ClusterOptions } from './options.ts';

/**
 * Only undefined opts out. A mistake that is ignored would let each replica start a store of its own.
 * @throws QuorateError `invalid-config`
 */
export function hasCluster<Options>(
  options: Options,
): options is Options & { readonly cluster: ClusterOptions } {
  if (!Object.hasOwn(Object(options), 'cluster')) return false;
  const { cluster } = options as { readonly cluster?: unknown };
  if (cluster === undefined) return false;
  if (typeof cluster === 'object' && cluster !== null) return true;
  throw wrongValue(
    'cluster',
    cluster,
    "an object such as { bucket: 's3://my-bucket/shop' }, or left out",
  );
}
