/**
 * The entry point for child processes. As a load client, it prints `begin` after its warm-up and
 * then its results as JSON. Preloaded into a server (`node --import`), it installs the profiling
 * hook.
 */
import type { LoadRequest, WatchRequest } from './load.ts';
import { manyKeysLoad } from './many-keys.ts';
import { profileOnSignal } from './profile-hook.ts';
import { watchersLoad } from './watchers.ts';

const [, , what, asked = ''] = process.argv;
const begun = (): void => console.log('begin');
const profiles = process.env.QUORATE_BENCH_PROFILE;
if (what === 'many-keys') {
  console.log(JSON.stringify(await manyKeysLoad(JSON.parse(asked) as LoadRequest, begun)));
} else if (what === 'watchers') {
  console.log(JSON.stringify(await watchersLoad(JSON.parse(asked) as WatchRequest, begun)));
} else if (profiles !== undefined) profileOnSignal(profiles);
