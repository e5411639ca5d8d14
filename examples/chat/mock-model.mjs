/** A model that needs no network and no key. It counts, and calls a tool if the prompt has an address. */
import { simulateReadableStream } from 'ai';
import { MockLanguageModelV4 } from 'ai/test';

function replyTo({ role, content: [part] }) {
  if (role === 'tool') return { text: `The email was ${part.output.value}.` };
  const to = /[\w.+-]+@[\w-]+(\.[\w-]+)+/.exec(part.text)?.[0];
  if (to) return { text: 'I need your approval. ', input: { to, text: 'Hello from the chat.' } };
  const length = Math.min(Number(/\d+/.exec(part.text)?.[0] ?? 100), 1_000);
  return { text: Array.from({ length }, (_, index) => index + 1).join(' ') };
}

/** With `delayMs: null`, it uses no timer. */
export function mockModel({ delayMs = 100 } = {}) {
  return new MockLanguageModelV4({
    async doStream({ prompt, abortSignal: signal }) {
      const { text, input } = replyTo(prompt.at(-1));
      const words = text.match(/\S+ ?/g) ?? [];
      const call = { toolCallId: 'call', toolName: 'sendEmail', input: JSON.stringify(input) };
      const chunks = [
        { type: 'text-start', id: 'text' },
        ...words.map((delta) => ({ type: 'text-delta', id: 'text', delta })),
        { type: 'text-end', id: 'text' },
        ...(input ? [{ type: 'tool-call', ...call }] : []),
        {
          type: 'finish',
          finishReason: { unified: input ? 'tool-calls' : 'stop' },
          usage: { inputTokens: {}, outputTokens: { total: words.length } },
        },
      ];
      const stream = simulateReadableStream({
        chunks,
        initialDelayInMs: delayMs,
        chunkDelayInMs: delayMs,
      });
      return { stream: stream.pipeThrough(new TransformStream(), { signal }) };
    },
  });
}
