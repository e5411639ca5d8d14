/** An AI chat. Each answer is a workflow, and its text is that workflow's output. */
import { streamText, tool } from 'ai';
import { Hono } from 'hono';
import { bodyLimit } from 'hono/body-limit';
import { getCookie, setCookie } from 'hono/cookie';
import { eventStream, machine, map, Refusal } from 'quorate/store';
import { z } from 'zod';

const freeCredits = 1_000;
const priceMax = 200;
const turnsMax = 5;
// Without `execute`, the SDK leaves each call to the workflow.
const tools = { sendEmail: tool({ inputSchema: z.object({ to: z.email(), text: z.string() }) }) };
const statuses = { 'no-credits': 402, 'item-exists': 202, 'writes-lost': 503 };

/** Replace this stub with a call to your mail provider. The key lets it recognize a repeat. */
const sendEmail = ({ to }, key) => console.log(`mailing ${to} with idempotency key ${key}`);

const creditsMachine = (answers) =>
  machine({
    state: { balances: map(), holds: map() },
    commands: {
      ask({ balances, holds }, { user, id, prompt }, { writes }) {
        if (holds.has(id)) return;
        const balance = balances.get(user) ?? freeCredits;
        if (balance < priceMax) throw new Refusal('no-credits', 'You have too few credits.');
        balances.set(user, balance - priceMax);
        holds.set(id, user);
        // The hold and the answer commit together, or not at all.
        writes.push(answers, prompt, { id, ifExists: 'throw' });
      },
      settle({ balances, holds }, { id, price }) {
        const user = holds.get(id);
        if (!holds.delete(id)) return;
        balances.set(user, balances.get(user) + priceMax - Math.min(price, priceMax));
      },
    },
    queries: { balance: ({ balances }, user) => balances.get(user) ?? freeCredits },
  });

async function speak(model, messages, { output, signal }) {
  const reply = streamText({ model, messages, tools, abortSignal: signal, maxRetries: 0 });
  for await (const part of reply.stream) {
    if (part.type === 'error') throw part.error;
    if (part.type === 'text-delta') await output.write({ text: part.text });
  }
  signal.throwIfAborted();
  const reason = await reply.finishReason;
  if (!['stop', 'tool-calls'].includes(reason)) throw new Error(`the answer is cut off: ${reason}`);
  const calls = (await reply.toolCalls).filter(({ invalid }) => !invalid);
  return { said: await reply.responseMessages, calls };
}

async function callIfApproved(store, run, { toolCallId, toolName, input }) {
  const approval = await run.step('request', async ({ output }) => {
    const approval = crypto.randomUUID();
    await output.write({ approval, toolName, input });
    return approval;
  });
  const isApproved = await run.waitFor(`approval ${approval}`, { timeoutMs: 3_600_000 });
  const outcome = isApproved ? 'sent' : 'denied';
  await run.step('call', async ({ id, output }) => {
    await store.flush(); // no recovery can now take the approval back
    if (isApproved) await sendEmail(input, id);
    await output.write({ approval, outcome });
  });
  return { type: 'tool-result', toolCallId, toolName, output: { type: 'text', value: outcome } };
}

/** Starts a worker, and returns the routes. */
export async function chat(store, model) {
  const answers = store.workflow('answers');
  const credits = await store.machine('credits', creditsMachine(answers));

  /** A piece of text costs a credit. That of an interrupted attempt is no longer in the output. */
  async function charge({ id }) {
    const { chunks } = await answers.outputSoFar(id).catch((error) => {
      if (error.code === 'item-not-found') return { chunks: [] }; // an operator has deleted it
      throw error;
    });
    await credits.commands.settle({ id, price: chunks.filter(({ value }) => value.text).length });
  }
  async function answer(prompt, run) {
    await run.step('show', ({ output }) => output.write({ question: prompt }));
    const messages = [{ role: 'user', content: prompt }];
    for (let turn = 0; turn < turnsMax; turn++) {
      const { said, calls } = await run.step('speak', (step) => speak(model, messages, step));
      if (calls.length === 0) break;
      const content = [];
      for (const call of calls) content.push(await callIfApproved(store, run, call));
      messages.push(...said, { role: 'tool', content });
    }
    await run.step('charge', () => charge(run));
  }
  const refund = ({ id }) => credits.commands.settle({ id, price: 0 });
  void answers.work(answer, { concurrency: 100, onCancelled: charge, onFailed: refund });

  const app = new Hono();
  app.use(bodyLimit({ maxSize: 16_384 }), (c, next) => {
    c.set('user', getCookie(c, 'user') ?? crypto.randomUUID()); // replace this with your login
    setCookie(c, 'user', c.get('user'), { httpOnly: true, sameSite: 'Lax' });
    return next();
  });
  // A change is confirmed only when it would survive the loss of every replica.
  app.on(['PUT', 'DELETE'], '/answers/*', (_, next) => store.flush(next));
  // The browser chooses the key, so it can repeat a request. It reaches only its user's answers.
  const idOf = (c) => `${c.get('user')}:${c.req.param('key')}`;
  app.put('/answers/:key', async (c) => {
    const prompt = await c.req.text();
    if (prompt.trim() === '') return c.text('The prompt is empty.', 400);
    await credits.commands.ask({ user: c.get('user'), id: idOf(c), prompt });
    return c.body(null, 202);
  });
  app.get('/answers/:key', (c) => eventStream(answers.output(idOf(c)), c.req.raw));
  app.delete('/answers/:key', async (c) => c.json(await answers.cancel(idOf(c))));
  app.put('/answers/:key/:approval/:choice{approve|deny}', async (c) => {
    const { approval, choice } = c.req.param();
    const event = [`approval ${approval}`, choice === 'approve', { idempotencyKey: approval }];
    return c.json(await answers.send(idOf(c), ...event));
  });
  app.get('/credits', (c) => eventStream(credits.live.balance(c.get('user')), c.req.raw));
  app.onError((error, c) => {
    if (error.code in statuses) return c.text(error.message, statuses[error.code]);
    if (error.getResponse) return error.getResponse();
    throw error; // the service logs it, and responds with 503 or 500
  });
  return app;
}
