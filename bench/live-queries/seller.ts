/** Runs commands on the release in its argument. Each message is a round, and the reply its CPU time. */
import { cpuMs, openShop } from './shop.ts';

export interface Round {
  readonly inFlight: number;
  readonly hasKeys: boolean;
}

const { store, shop } = await openShop(await import(process.argv[2]!));
let calls = 0;

async function sellInTurn({ inFlight, hasKeys }: Round): Promise<void> {
  for (let left = inFlight === 1 ? 40 : 10; left > 0; left--) {
    const options = hasKeys ? { idempotencyKey: `order-${calls}` } : {};
    await shop.commands.sell({ show: calls++ % 1_000, user: 'ada' }, options);
  }
}

process.on('message', async (round: Round) => {
  await Promise.all(Array.from({ length: round.inFlight }, () => sellInTurn(round)));
  process.send!(cpuMs());
});
process.once('disconnect', () => store.close());
process.send!(cpuMs());
