import { expect, it } from 'vitest';
import { CancelController } from '../base/cancel-signal.ts';
import { silentLogger } from '../ports/logger.ts';
import { RequestWatch } from './request-watch.ts';
import { Requests } from './requests.ts';

it('a request that throws while starting is no longer tracked, and aborting its signal later is harmless', async () => {
  const watch = new RequestWatch({ nowMs: () => 0, logger: silentLogger });
  const requests = new Requests(watch, { endOfTurn: setImmediate });
  const signal = new CancelController();
  const refuse = (): never => {
    throw new Error('the member has closed');
  };
  await expect(requests.ask({ signal }, refuse, refuse)).rejects.toThrow('the member has closed');
  expect(requests.size).toBe(0);
  signal.fire('the caller gives up');
});

it('does not cancel an already rejected request when the caller aborts', async () => {
  const watch = new RequestWatch({ nowMs: () => 0, logger: silentLogger });
  const requests = new Requests(watch, { endOfTurn: setImmediate });
  const signal = new CancelController();
  const takenBack: number[] = [];
  const refusal = new Error('the member is closing');
  const begin = (ticket: number): void => requests.settle(ticket, { ok: false, error: refusal });
  const asked = requests.ask({ signal }, begin, (ticket) => takenBack.push(ticket));
  signal.fire('the caller gives up');
  await expect(asked).rejects.toThrow('the member is closing');
  expect(takenBack).toEqual([]);
});
