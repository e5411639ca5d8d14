/** Turns an output or a live query into the status and the text of an event stream. */
import { CancelController, whenFired } from '../../base/cancel-signal.ts';
import { wrongValue } from '../../base/known-options.ts';
import { type Streamable, streamable } from '../../store/runtime/streamable.ts';
import { checkedJsonText } from '../../store/values/formats.ts';

/** Bun closes a connection after ten idle seconds, and most proxies after thirty or sixty. */
const heartbeatMs = 5_000;
const retryMs = { usual: 500, afterFailure: 10_000 };

/** `EventSource` never reconnects after these. */
const statuses: Readonly<Record<string, number>> = {
  'invalid-config': 400,
  'access-denied': 403,
  'item-not-found': 404,
};

export interface Sink {
  /** Returns a promise if the client is behind. It resolves when more may be written. */
  write(text: string): Promise<void> | undefined;
}

export class Feed {
  /** Fires when the client has left, or the store begins to shut down. */
  readonly #stopped = new CancelController();
  readonly #source: Streamable;
  #events: AsyncIterator<unknown>;

  /** @throws QuorateError `invalid-config` */
  constructor(events: AsyncIterable<unknown>) {
    const source: Streamable | undefined = Object(events)[streamable];
    if (source === undefined)
      throw wrongValue('the events', events, "what a queue's output() or a live query returns");
    this.#source = source;
    this.#events = events[Symbol.asyncIterator]();
  }

  /** An outage gives 200, so that neither a proxy's timeout nor our error ends the client's retries. */
  async status(lastEventId: string | undefined): Promise<number> {
    if (this.#source.reopen === undefined) return 200;
    const isLate = Promise.withResolvers<true>();
    const timer = setTimeout(isLate.resolve, heartbeatMs, true);
    const unlisten = this.#whenStopped(() => isLate.resolve(true));
    try {
      const reader = this.#source.reopen(lastEventId);
      this.#events = reader;
      return (await Promise.race([isLate.promise, reader.hasMore()])) ? 200 : 204;
    } catch (error) {
      return statuses[Object(error).code] ?? this.#report(error);
    } finally {
      clearTimeout(timer);
      unlisten();
    }
  }

  /** Resolves to false if it was stopped while the client was behind. Never rejects. */
  async send(sink: Sink): Promise<boolean> {
    let state: 'idle' | 'active' | 'behind' = 'active';
    let writing: PromiseWithResolvers<void> | undefined;
    const write = (text: string): void => {
      const drained = sink.write(text);
      state = drained === undefined ? 'active' : 'behind';
      writing = drained && Promise.withResolvers();
      void drained?.then(() => {
        state = 'active';
        writing?.resolve();
      });
    };
    const heartbeat = setInterval(() => {
      if (state === 'idle') write(':\n\n');
      if (state === 'active') state = 'idle';
    }, heartbeatMs / 2);
    write(`retry: ${retryMs.usual}\n\n`);
    const unlisten = this.#whenStopped(() => {
      writing?.resolve();
      this.close();
    });
    try {
      while (!this.#stopped.aborted) {
        const { done, value } = await this.#events.next();
        if (done) break;
        await writing?.promise;
        if (this.#stopped.aborted) break;
        write(this.#textOf(value));
        await writing?.promise;
      }
      return !this.#stopped.aborted || state !== ('behind' as typeof state);
    } catch (error) {
      const code = Object(error).code;
      if (statuses[code] === undefined) this.#report(error);
      // The message may quote stored data.
      const data = JSON.stringify({ code: typeof code === 'string' ? code : 'failed' });
      void sink.write(`retry: ${retryMs.afterFailure}\nevent: error\ndata: ${data}\n\n`);
      return true;
    } finally {
      clearInterval(heartbeat);
      unlisten();
      this.close();
    }
  }

  /** Releases the source. A pending read ends. */
  close(): void {
    this.#stopped.fire(undefined);
    this.#events.return?.().catch((error: unknown) => this.#report(error));
  }

  #whenStopped(listener: () => void): () => void {
    const { core, signal } = this.#source;
    return whenFired([this.#stopped, signal, core.phase.signal('unready')], listener);
  }

  /** JSON has no line breaks, so no text can begin another field or event. */
  #textOf(event: unknown): string {
    if (this.#source.reopen === undefined) return `data: ${checkedJsonText(event ?? null)}\n\n`;
    const { cursor, value } = Object(event);
    const sent =
      ArrayBuffer.isView(value) && 'toBase64' in value
        ? { ...Object(event), value: (value as Uint8Array).toBase64(), encoding: 'base64' }
        : event;
    return `id: ${cursor}\ndata: ${checkedJsonText(sent)}\n\n`;
  }

  #report(err: unknown): 500 {
    this.#source.core.logger.error({ err }, 'could not send an event stream');
    return 500;
  }
}
