/** Reads text files on Node and polls them for changes, which works on every kind of volume. */

import { QuorateError } from '../../base/errors.ts';
import type { Answer, Cancel } from '../../ports/callbacks.ts';
import { type TextFiles, textFileBytesMax } from '../../ports/text-files.ts';
import { outsideFs as fs } from '../io/system.ts';
import { diskError } from '../system-errors.ts';

const pollEveryMs = 1_000;

/** See {@link TextFiles}. */
export class NodeTextFiles implements TextFiles {
  read(path: string, answer: Answer<string>): void {
    readWhole(path).then(
      (bytes) => answer(new TextDecoder().decode(bytes)),
      (error: unknown) => answer(diskError(error, { doing: 'reading', path })),
    );
  }

  readBytes(path: string, answer: Answer<Uint8Array>): void {
    readWhole(path).then(answer, (error: unknown) =>
      answer(diskError(error, { doing: 'reading', path })),
    );
  }

  watch(paths: readonly string[], changed: () => void): Cancel {
    const marks = new Map<string, string>();
    let looking = false;
    const poll = async (notifies: boolean): Promise<void> => {
      if (looking) return;
      looking = true;
      let found = false;
      for (const path of paths) {
        // A file that is being replaced is checked again on the next poll.
        const stats = await fs.promises.stat(path).catch(() => undefined);
        if (stats === undefined) continue;
        const mark = `${stats.mtimeMs} ${stats.size} ${stats.ino}`;
        found ||= marks.get(path) !== mark;
        marks.set(path, mark);
      }
      looking = false;
      if (notifies && found) changed();
    };
    void poll(false);
    const timer = setInterval(() => void poll(true), pollEveryMs);
    timer.unref();
    return () => clearInterval(timer);
  }
}

async function readWhole(path: string): Promise<Buffer> {
  const { size } = await fs.promises.stat(path);
  if (size > textFileBytesMax) {
    throw new QuorateError('file-too-large', `${path} has more than ${textFileBytesMax} bytes`);
  }
  return fs.promises.readFile(path);
}
