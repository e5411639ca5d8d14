/**
 * The order workflow. After a crash, another instance runs it again from the top, and the steps that
 * were already recorded return their stored results.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { PermanentError } from 'quorate/store';

export async function fulfilOrder(order, run, { instance, updates, stock }) {
  // Called only inside steps, because code outside them runs again on every resume.
  const announce = (status) => updates.publish({ ...order, id: run.id, status, instance });

  const receipt = await run.step('charge', async ({ id, signal }) => {
    try {
      await stock.commands.ensureReserved({ id: run.id, product: order.product }, { signal });
    } catch (error) {
      throw error.code === 'sold-out' ? new PermanentError(error.message) : error;
    }
    await announce('charging');
    // A crash can come after the charge but before the step is recorded. The step's id is the same on
    // every attempt, so the bank recognizes the repeat.
    const payment = await callBank(
      'charges',
      { order: run.id, cents: order.cents },
      { key: id, signal },
    );
    if (payment.approved) return payment.receipt;
    await stock.commands.release(run.id, { signal });
    await announce('declined');
    throw new PermanentError(`card declined: ${payment.reason}`);
  });

  await run.step('pack', async ({ signal }) => {
    await announce('packing');
    await delay(6000, undefined, { signal }); // Stands in for slow work.
  });

  // A sleeping order occupies no worker, and can wake up on any instance.
  await run.sleep('await-courier', 1000);

  await run.step('ship', async ({ writes }) => {
    // This write commits together with the step, exactly once.
    writes.put(`shipments/${run.id}`, receipt);
    await announce('shipped');
  });
  return { receipt };
}

/** Runs at least once for an order that was cancelled, as in the console. Each part may be repeated. */
export async function undoOrder({ id, value }, { signal, writes }, { instance, updates, stock }) {
  await callBank('refunds', { order: id }, { key: id, signal });
  await stock.commands.release(id, { signal });
  writes.publish(updates, { ...value, id, status: 'cancelled', instance });
}

async function callBank(path, payment, { key, signal }) {
  const response = await fetch(`${process.env.BANK_URL}/${path}`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', 'idempotency-key': key },
    body: JSON.stringify(payment),
    signal,
  });
  // An ordinary error makes the workflow retry this step with backoff.
  if (!response.ok) throw new Error(`the bank responded with status ${response.status}`);
  return response.json();
}
