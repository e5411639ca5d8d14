/** `quorate queue output`. A pipe cannot take text back, so it gets only the final text, or the events. */
import { printable } from '../base/printable.ts';
import { chunkText, payloadOf } from '../operator/queues.ts';
import { type StoredChunk, storedChunks } from '../store/output/output-reader.ts';
import { bytes, type OutputEvent, QuorateError, type Store } from '../store.ts';

/** @throws QuorateError `item-not-found`, `item-failed`, `item-cancelled` */
export async function followOutput(store: Store, name: string, id: string, isJson: boolean) {
  const queue = store.queue(name, bytes, { output: storedChunks });
  const isLive = !isJson && process.stdout.isTTY;
  let kept: { writer: string; text: string }[] = [];
  const keptText = (): string => kept.map(({ text }) => text).join('');

  function take(event: OutputEvent<StoredChunk>): void {
    if (isJson) {
      const value = event.type === 'chunk' ? payloadOf(event.value.bytes) : undefined;
      console.log(JSON.stringify({ ...event, value: value?.text, encoding: value?.encoding }));
    } else if (event.type === 'chunk') {
      const text = chunkText(event.value).replace(/\r\n|[^\t\n\r]+|\r/g, (part) =>
        part === '\r\n' ? '\n' : printable(part),
      );
      kept.push({ writer: event.writer, text });
      if (isLive) process.stdout.write(text);
    } else if (event.type === 'reset') {
      const { length } = kept;
      kept = kept.filter(({ writer }) => writer !== (event.writer ?? writer));
      if (isLive && kept.length < length)
        process.stdout.write(`\n--- reset: the output is now as follows ---\n${keptText()}`);
    }
  }

  // Unlike the iterator, this call fails if the store cannot be reached.
  const { chunks, cursor } = await queue.outputSoFar(id);
  for (const chunk of chunks) take(chunk);
  for await (const event of queue.output(id, { after: cursor })) {
    take(event);
    if (event.type !== 'end') continue;
    const text = keptText();
    process.stdout.write(`${isLive ? '' : text}${/[^\n]$/.test(text) ? '\n' : ''}`);
    if (event.state === 'completed') return undefined;
    const subject = printable(`item "${id}" of queue "${name}"`);
    throw new QuorateError(`item-${event.state}`, `${subject} has ended as ${event.state}`);
  }
  throw new QuorateError('closing', 'the connection was closed before the output had ended');
}
