/** Access to the web console's built static assets. */

/** One static asset. */
export interface PageFile {
  readonly text: string;
  readonly type: string;
}

/** Loads the assets by name. `index.html` is the entry point. Rejects with `file-not-found`. */
export type ReadConsolePage = () => Promise<ReadonlyMap<string, PageFile>>;
