/** Opens LMDB stores, each in a subdirectory of the data directory; see lmdb/store.ts. */
import fs from 'node:fs';
import path from 'node:path';
import { QuorateError } from '../../base/errors.ts';
import type { Answer, Done } from '../../ports/callbacks.ts';
import { pathParts } from '../../ports/disk-path.ts';
import type { OrderedStore, Stores } from '../../ports/store.ts';
import { openStore } from '../lmdb/store.ts';
import { diskError } from '../system-errors.ts';
import { removeTree, rename } from './durable-files.ts';

export class NodeStores implements Stores {
  readonly #root: string;

  /** @param root the member's directory. */
  constructor(root: string) {
    this.#root = path.resolve(root);
  }

  open(name: string, answer: Answer<OrderedStore>): void {
    const directory = this.#directory(name);
    if (directory instanceof QuorateError) setImmediate(answer, directory);
    // Call back outside the promise, so that a callback's exception is not a rejection.
    else void openStore(directory, name).then((opened) => void setImmediate(answer, opened));
  }

  remove(name: string, done: Done): void {
    const directory = this.#directory(name);
    if (directory instanceof QuorateError) setImmediate(done, directory);
    else {
      removeTree(directory).then(
        () => setImmediate(done, null),
        (error) =>
          setImmediate(done, diskError(error, { doing: 'removing', path: name, at: directory })),
      );
    }
  }

  move(name: string, to: string, done: Done): void {
    const [directory, target] = [this.#directory(name), this.#directory(to)];
    if (directory instanceof QuorateError) setImmediate(done, directory);
    else if (target instanceof QuorateError) setImmediate(done, target);
    else {
      fs.promises
        .mkdir(path.dirname(target), { recursive: true, mode: 0o700 })
        .then(() => rename(directory, target))
        .then(
          () => setImmediate(done, null),
          (error) =>
            setImmediate(done, diskError(error, { doing: 'moving', path: name, at: directory })),
        );
    }
  }

  #directory(name: string): string | QuorateError {
    const parts = pathParts(name);
    return parts instanceof QuorateError ? parts : path.join(this.#root, ...parts);
  }
}
