/** Access to the web console's built static assets. */

/** One file of the page. */
export interface PageFile {
  readonly text: string;
  readonly type: string;
}

/** The files by name; `index.html` is the page itself. Rejects with `file-not-found`. */
export type ReadConsolePage = () => Promise<ReadonlyMap<string, PageFile>>;
