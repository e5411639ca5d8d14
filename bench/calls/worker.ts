/** An application process of bench/calls.ts. */
import type * as Client from '../../src/client.ts';
import { levelledLogger } from '../../src/ports/levelled-logger.ts';
import {
  at,
  build,
  connection,
  connectQuorate,
  connectRedis,
  contender,
  library,
  loadQuorate,
  ports,
  repeat,
  secret,
} from '../store/application.ts';
import { type Measured, serve } from '../store/protocol.ts';
import { plannedFailure, stored, value } from './suite.ts';
import { suites } from './suites.ts';

export type WorkerCommand =
  | {
      readonly do: 'open';
      readonly suite: number;
      readonly count: number;
      readonly isConnected: boolean;
    }
  | { readonly do: 'fill' | 'close' }
  | { readonly do: 'warm up'; readonly durationMs: number }
  | {
      readonly do: 'call';
      readonly row: string;
      readonly lanes: number;
      readonly durationMs: number;
    };

const fillChunk = 500;
const logger = levelledLogger('error', (_, fields, text) => {
  if (Object(fields.err).message !== plannedFailure) console.error(text, fields);
});
const embedded = contender === 'quorate' ? await connectQuorate({ logger }) : undefined;
const redis = embedded === undefined ? await connectRedis() : undefined;
const side = embedded === undefined ? 1 : 0;
const entry = <Module>(name: string): Promise<Module> =>
  import(new URL(`${name}.js`, build ?? new URL('../../src/', import.meta.url)).href);

async function connectStore() {
  const { connect } = await entry<typeof Client>('client');
  const client = connect({ endpoints: ports.map((port) => `127.0.0.1:${port}`), secret });
  return (await loadQuorate()).connectStore({ client, logger, name: `c${at}`, timeoutMs: 60_000 });
}

async function open(index: number, isConnected: boolean) {
  const suite = suites[index]!;
  const ending = new AbortController();
  const context = { signal: ending.signal, library };
  const connected = isConnected ? await connectStore() : undefined;
  const store = connected ?? embedded;
  const handles = await (store === undefined
    ? suite.redis?.({ ...context, redis, connection })
    : suite.quorate({ ...context, store, entry }));
  return {
    async fill(): Promise<void> {
      for (let from = at * fillChunk; from < stored.count; from += 3 * fillChunk) {
        const length = Math.min(fillChunk, stored.count - from);
        await suite.fill?.[side]?.(
          handles,
          Array.from({ length }, (_, key) => `k${from + key}`),
        );
      }
    },
    call: (row: string) => suite.rows[row]![side]!(handles),
    async close(): Promise<void> {
      ending.abort();
      await connected?.close();
    },
  };
}

/** Runs the code that all calls share, which V8 would otherwise compile during the first rows. */
async function writeAndRead(): Promise<void> {
  await (embedded?.put('warm', value) ?? redis.set('warm', value));
  await (embedded ?? redis).get('warm');
}

let opened: Awaited<ReturnType<typeof open>>;

serve(async (order: WorkerCommand): Promise<Measured> => {
  if (order.do === 'call') {
    const { count, elapsedMs } = await repeat(
      () => opened.call(order.row),
      order.durationMs,
      order.lanes,
    );
    return { count, elapsedMs };
  }
  if (order.do === 'open') {
    stored.count = order.count;
    opened = await open(order.suite, order.isConnected);
  } else if (order.do === 'warm up') await repeat(writeAndRead, order.durationMs);
  else await opened[order.do]();
  return { count: 0, elapsedMs: 0 };
});
