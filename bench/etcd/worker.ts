/**
 * The entry point for child processes. As a load client, it prints `begin` after its warm-up and
 * then its results as JSON. Preloaded into a server (`node --import`), it installs the profiling
 * hook.
 */
import type { LoadRequest, WatchRequest } from './load.ts';
import { manyKeysLoad } from './many-keys.ts';
import { profileOnSignal } from './profile-hook.ts';
import { watchersLoad } from './watchers.ts';

const [, , client, requestJson = ''] = process.argv;
const onWarmedUp = (): void => console.log('begin');
const profiles = process.env.QUORATE_BENCH_PROFILE;
if (client === 'many-keys') {
  console.log(
    JSON.stringify(await manyKeysLoad(JSON.parse(requestJson) as LoadRequest, onWarmedUp)),
  );
} else if (client === 'watchers') {
  console.log(
    JSON.stringify(await watchersLoad(JSON.parse(requestJson) as WatchRequest, onWarmedUp)),
  );
} else if (profiles !== undefined) profileOnSignal(profiles);
