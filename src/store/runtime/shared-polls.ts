/** Lets the readers of one store that are at the same position share a long poll. */
import { CancelController, type CancelSignal, whenFired } from '../../base/cancel-signal.ts';

interface Poll<Page, Note> {
  readonly page: Promise<Page>;
  /** Fires when its last reader has stopped. */
  readonly unused: CancelController;
  readonly note: Note | undefined;
  readers: number;
}

export class SharedPolls<Page, Note = never> {
  readonly #running = new Map<string, Poll<Page, Note>>();

  /** What the reader that started the running poll has noted about it. */
  noteOf(key: string): Note | undefined {
    return this.#running.get(key)?.note;
  }

  /** Resolves to undefined once `stop` fires. @param start called unless a poll with this key is running */
  join(
    key: string,
    stop: CancelSignal,
    start: (unused: CancelSignal) => Promise<Page>,
    note?: Note,
  ): Promise<Page | undefined> {
    const forget = (): void => {
      if (this.#running.get(key) === poll) this.#running.delete(key);
    };
    const poll: Poll<Page, Note> = this.#running.getOrInsertComputed(key, () => {
      const unused = new CancelController();
      return { page: start(unused).finally(forget), unused, note, readers: 0 };
    });
    poll.readers++;
    return new Promise((resolve, reject) => {
      const leave = (): void => {
        resolve(undefined);
        if (--poll.readers > 0) return;
        forget();
        poll.unused.fire(undefined);
      };
      void poll.page.then(resolve, reject).finally(whenFired([stop], leave));
    });
  }
}
