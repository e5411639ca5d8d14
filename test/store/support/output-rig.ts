/** The fixture of `rig.ts`, with a reader that keeps the text as a page would. */
import { json, type OutputEvent, type Queue, type WorkflowOptions } from '../../../src/store.ts';
import { rig } from './rig.ts';

export class Page<Chunk = unknown> {
  readonly events: OutputEvent<Chunk>[] = [];
  chunks: { readonly writer: string; readonly value: Chunk }[] = [];
  cursor: string | undefined;
  error: unknown;
  /** Whether the latest iterator has returned or thrown. */
  isDone = false;

  get values(): Chunk[] {
    return this.chunks.map(({ value }) => value);
  }

  /** The events, in short. */
  get log(): unknown[] {
    return this.events.map((event) => {
      if (event.type === 'chunk') return event.value;
      return event.type === 'end' ? `end ${event.state}` : `reset ${event.writer ?? 'all'}`;
    });
  }

  /** Goes on from its cursor. Never rejects. */
  async follow(
    queue: Pick<Queue<never, never, Chunk>, 'output'>,
    id: string,
    signal?: AbortSignal,
  ): Promise<this> {
    this.isDone = false;
    try {
      for await (const event of queue.output(id, { after: this.cursor, signal })) this.#add(event);
    } catch (error) {
      this.error = error;
    }
    this.isDone = true;
    return this;
  }

  #add(event: OutputEvent<Chunk>): void {
    this.events.push(event);
    this.cursor = event.cursor;
    if (event.type === 'chunk') this.chunks.push(event);
    else if (event.type === 'reset')
      this.chunks = this.chunks.filter(({ writer }) => writer !== (event.writer ?? writer));
  }
}

/** Pushes the item `a`, and follows it from another instance. */
export async function outputRig(options: WorkflowOptions = {}) {
  const t = rig('native', options);
  await t.queue.push(0, { id: 'a' });
  const live = new Page();
  void live.follow(t.remote, 'a');
  await t.pass(0);
  return {
    ...t,
    live,
    flow: t.store.workflow('q', json(), options),
    /** What a reader gets that begins now, or at a cursor. */
    async read(cursor?: string, id = 'a'): Promise<Page> {
      const page = new Page();
      const stop = new AbortController();
      page.cursor = cursor;
      void page.follow(t.remote, id, stop.signal);
      await t.pass(0);
      stop.abort();
      return page;
    },
    stored: () => t.records().filter((key) => /^#output(-page)?\//.test(key)),
  };
}
