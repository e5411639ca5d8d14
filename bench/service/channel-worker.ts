/** One instance that publishes to a channel or to Redis's pub/sub, and receives the messages of all three. */
import { setTimeout as sleep } from 'node:timers/promises';
import { connectQuorate, connectRedis, contender, value } from '../store/application.ts';
import { serve } from '../store/protocol.ts';
import { arrivals } from './arrivals.ts';

export interface Publishing {
  readonly perSecond: number;
  readonly durationMs: number;
}

interface Message {
  readonly sentMs: number;
  readonly value: string;
  readonly isLast: boolean;
}

/** All processes share this clock. */
const nowMs = (): number => Number(process.hrtime.bigint()) / 1e6;
const latenciesMs: number[] = [];
let finished = 0;

function receive({ sentMs, isLast }: Message): void {
  if (isLast) finished++;
  else latenciesMs.push(nowMs() - sentMs);
}

async function connect(): Promise<(message: Message) => Promise<unknown>> {
  if (contender === 'single') {
    const [publisher, subscriber] = [await connectRedis(), await connectRedis()];
    await subscriber
      .on('message', (_: string, text: string) => receive(JSON.parse(text)))
      .subscribe('c');
    return (message) => publisher.publish('c', JSON.stringify(message));
  }
  const channel = (await connectQuorate()).channel<Message>('c');
  const messages = channel.subscribe();
  void (async () => {
    for await (const { value } of messages) receive(value);
  })();
  await messages.ready;
  return (message) => channel.publish(message);
}

const publish = await connect();

serve(async ({ perSecond, durationMs }: Publishing) => {
  let count = 0;
  await arrivals(perSecond, durationMs, () => {
    count++;
    void publish({ sentMs: nowMs(), value, isLast: false });
  });
  await publish({ sentMs: 0, value, isLast: true });
  for (let waits = 0; finished < 3 && waits < 1_000; waits++) await sleep(10);
  finished = 0;
  return { count, elapsedMs: durationMs, latenciesMs: latenciesMs.splice(0) };
});
