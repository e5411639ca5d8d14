/** Tells whether a caller has opted in to `cluster`, without loading the code behind it. */
import { has } from '../base/prototypes.ts';
import type { ClusterOptions } from './options.ts';

export function hasCluster<Options extends object>(
  options: Options,
): options is Options & { readonly cluster: ClusterOptions } {
  return has(options, 'cluster') && Boolean(Reflect.get(options, 'cluster'));
}
