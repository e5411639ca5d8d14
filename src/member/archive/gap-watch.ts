/** Checks from time to time that the objects which a restore needs still exist. */
import { type ArchiveView, hasLostObjects } from './archive-view.ts';
import type { Objects } from './objects.ts';

interface GapHost {
  readonly objects: Objects;
  wake(): void;
  failed(error: unknown): void;
}

/** While uploading, checks run in the background, so that they delay no flush. */
const checkEveryMs = { uploading: 15_000, idle: 300_000 };
/** No flush relies on an older check. */
const trustedMs = 25_000;

/** Watches one view, which was checked when it was read. */
export class GapWatch {
  readonly #view: ArchiveView;
  readonly #host: GapHost;
  /** When the latest completed check began, the newest segment then, and its result. */
  #checked: { readonly atMs: number; readonly sequence: number; readonly hasGap: boolean };
  #checking: Promise<void> | undefined;

  constructor(host: GapHost, view: ArchiveView) {
    this.#host = host;
    this.#view = view;
    this.#checked = { atMs: this.#nowMs, sequence: view.head.sequence, hasGap: false };
  }

  /** Starts a check if one is due, and returns the latest result. */
  async hasGap(isFlush: boolean): Promise<boolean> {
    const { atMs, sequence, hasGap } = this.#checked;
    const ageMs = this.#nowMs - atMs;
    const isUploading = isFlush || this.#view.head.sequence !== sequence;
    if (hasGap || ageMs < checkEveryMs[isUploading ? 'uploading' : 'idle']) return hasGap;
    if (this.#checking === undefined) {
      this.#checking = this.#check();
      this.#checking.catch(this.#host.failed);
    }
    if (isFlush && ageMs >= trustedMs) await this.#checking;
    return this.#checked.hasGap;
  }

  async #check(): Promise<void> {
    const started = { atMs: this.#nowMs, sequence: this.#view.head.sequence };
    try {
      this.#checked = { ...started, hasGap: await hasLostObjects(this.#host.objects, this.#view) };
      if (this.#checked.hasGap) this.#host.wake();
    } finally {
      this.#checking = undefined;
    }
  }

  get #nowMs(): number {
    return this.#host.objects.archive.ports.clock.monotonicMs();
  }
}
