/**
 * Executes the engine's disk operations on a real or simulated Disk port. It caches open files by
 * path and does not interpret their contents.
 *
 * Operations run concurrently, except that close, rename and remove wait for the file's earlier
 * operations. Callers must not use a file while its rename is pending.
 */
import { assert } from '../../base/assert.ts';
import { QuorateError } from '../../base/errors.ts';
import { has } from '../../base/prototypes.ts';
import type { DiskOperation, DiskResult, DiskTask } from '../../engine/log/disk-operation.ts';
import type { Done } from '../../ports/callbacks.ts';
import type { Disk, DiskFile } from '../../ports/disk.ts';

/** The limit on cached open files. Beyond it, the least recently used idle file is closed. */
const openFilesMax = 64;

type Answer = (result: DiskResult) => void;

/** The state of a file that is opening, open or closing. */
interface OpenFile {
  file: DiskFile | undefined;
  state: 'opening' | 'open' | 'closing';
  /** The number of operations in flight. */
  busy: number;
  /** Callbacks waiting for the file to open. */
  waiting: ((file: DiskFile | QuorateError) => void)[];
  /** Closes the file once it is idle. */
  whenIdle: (() => void) | undefined;
  /** Callbacks waiting for the file to close. */
  whenClosed: (() => void)[];
}

export class DiskDriver {
  readonly #disk: Disk;
  readonly #open = new Map<string, OpenFile>();
  #lastUsed = '';
  #inFlight = 0;
  readonly #whenIdle: (() => void)[] = [];

  constructor(disk: Disk) {
    this.#disk = disk;
  }

  /** Executes an operation. `answer` receives the result, always asynchronously. */
  run({ task }: DiskOperation, answer: Answer): void {
    this.#inFlight++;
    this.#run(task, (result) => {
      this.#inFlight--;
      answer(result);
      if (this.#inFlight > 0 || this.#whenIdle.length === 0) return;
      for (const each of this.#whenIdle.splice(0)) each();
    });
  }

  #run(task: DiskTask, answer: Answer): void {
    const disk = this.#disk;
    const done: Done = (error) => answer(error);
    switch (task.type) {
      case 'make-directory':
        return disk.makeDirectory(task.path, done);
      case 'list':
        return disk.list(task.path, answer);
      case 'stat':
        return disk.stat(task.path, answer);
      case 'read-whole':
        return disk.readWhole(task.path, task.bytesMax, answer);
      case 'write-atomically':
        return disk.writeAtomically(task.path, task.content, done);
      case 'create':
        return this.#closed([task.path], () => this.#create(task, answer));
      case 'write':
      case 'sync':
      case 'read':
      case 'truncate':
        return this.#onFile(task, answer);
      case 'close':
        return this.#closed([task.path], () => answer(null), true);
      case 'rename':
        return this.#closed([task.from, task.to], () => disk.rename(task.from, task.to, done));
      case 'remove':
        return this.#closed([task.path], () => this.#remove(task.path, done, this.#pacing(task)));
      case 'sync-directory':
        return disk.syncDirectory(task.path, done);
      case 'space':
        return disk.space(answer);
    }
  }

  /** Closes all files once in-flight operations finish. No operation may be started afterwards. */
  close(done: () => void): void {
    // Wait for operations in flight, because some, such as `create`, open another file.
    if (this.#inFlight > 0) this.#whenIdle.push(() => this.close(done));
    else this.#closed([...this.#open.keys()], done);
  }

  /** A task stops pausing once `close` waits for it. */
  #pacing(task: Extract<DiskTask, { type: 'create' | 'remove' }>): () => boolean {
    const mayPause = has(task, 'mayPause') ? task.mayPause : undefined;
    return () => this.#whenIdle.length === 0 && mayPause?.() === true;
  }

  #remove(path: string, done: Done, mayPause?: () => boolean): void {
    this.#disk.remove(
      path,
      (error) => done(error?.code === 'file-not-found' ? null : error),
      mayPause,
    );
  }

  #create(task: Extract<DiskTask, { type: 'create' }>, answer: Answer): void {
    const { path, sizeBytes } = task;
    this.#remove(path, (error) => {
      if (error !== null) return answer(error);
      this.#disk.open(path, 'create', (file) => {
        if (file instanceof QuorateError) return answer(file);
        if (sizeBytes === 0) return file.close((failed) => answer(failed));
        file.preallocate(
          sizeBytes,
          (failed) => file.close((closing) => answer(failed ?? closing)),
          this.#pacing(task),
        );
      });
    });
  }

  #onFile(
    task: Extract<DiskTask, { type: 'write' | 'sync' | 'read' | 'truncate' }>,
    answer: Answer,
  ): void {
    this.#withFile(task.path, (file, release) => {
      if (file instanceof QuorateError) return answer(file);
      const done: Done = (error) => {
        release();
        answer(error);
      };
      switch (task.type) {
        case 'write':
          if (task.sync) file.writeAndSync(task.buffers, task.position, done);
          else file.write(task.buffers, task.position, done);
          return;
        case 'sync':
          return file.sync(done);
        case 'truncate':
          return file.truncate(task.sizeBytes, done);
        case 'read': {
          const memory = has(task, 'into') ? task.into : undefined;
          const into = memory?.subarray(0, task.lengthBytes) ?? new Uint8Array(task.lengthBytes);
          file.read(into, task.position, (count) => {
            release();
            answer(count instanceof QuorateError ? count : into.subarray(0, count));
          });
        }
      }
    });
  }

  /** Calls `use` with the open file, to be released once. All files are opened for writing. */
  #withFile(path: string, use: (file: DiskFile | QuorateError, release: () => void) => void): void {
    const known = this.#open.get(path);
    if (known !== undefined && known.state !== 'open') {
      if (known.state === 'closing') known.whenClosed.push(() => this.#withFile(path, use));
      else known.waiting.push((file) => this.#use(known, file, use));
      return;
    }
    if (known !== undefined) {
      // Reinsert to mark it as the most recently used. That allocates, so not for every log write.
      if (path !== this.#lastUsed) {
        this.#open.delete(path);
        this.#open.set(path, known);
        this.#lastUsed = path;
      }
      return this.#use(known, known.file!, use);
    }
    const opening: OpenFile = {
      file: undefined,
      state: 'opening',
      busy: 0,
      waiting: [(file) => this.#use(opening, file, use)],
      whenIdle: undefined,
      whenClosed: [],
    };
    this.#open.set(path, opening);
    this.#lastUsed = path;
    this.#closeUnused();
    this.#disk.open(path, 'write', (file) => {
      const { waiting } = opening;
      opening.waiting = [];
      if (file instanceof QuorateError) {
        this.#open.delete(path);
        opening.state = 'closing';
      } else {
        opening.file = file;
        opening.state = 'open';
      }
      for (const waiter of waiting) waiter(file);
      if (opening.state === 'closing') for (const waiter of opening.whenClosed) waiter();
    });
  }

  #use(
    open: OpenFile,
    file: DiskFile | QuorateError,
    use: (file: DiskFile | QuorateError, release: () => void) => void,
  ): void {
    if (file instanceof QuorateError) return use(file, () => {});
    open.busy++;
    use(file, () => {
      open.busy--;
      if (open.busy === 0) open.whenIdle?.();
    });
  }

  /** Calls `then` when none of the paths is open. */
  #closed(paths: readonly string[], then: () => void, later = false): void {
    let left = 1;
    const one = (): void => {
      if (--left === 0) then();
    };
    let waits = false;
    for (const path of paths) {
      const open = this.#open.get(path);
      if (open === undefined) continue;
      waits = true;
      left++;
      open.whenClosed.push(one);
      this.#close(path, open);
    }
    // Never call back synchronously.
    if (later && !waits) this.#disk.stat('', () => one());
    else one();
  }

  #close(path: string, open: OpenFile): void {
    if (open.state === 'closing' || open.whenIdle !== undefined) return;
    if (open.state === 'opening') {
      open.waiting.push((file) => {
        if (!(file instanceof QuorateError)) this.#close(path, open);
      });
      return;
    }
    const close = (): void => {
      open.whenIdle = undefined;
      open.state = 'closing';
      // Everything that matters was already synced, so a close error can be ignored.
      open.file!.close(() => {
        assert(this.#open.get(path) === open, () => `${path} was opened twice`);
        this.#open.delete(path);
        for (const waiter of open.whenClosed) waiter();
      });
    };
    // If the file is busy, mark it as closing now, so that later operations wait for the close.
    if (open.busy > 0) {
      open.whenIdle = close;
      open.state = 'closing';
    } else {
      close();
    }
  }

  #closeUnused(): void {
    let over = this.#open.size - openFilesMax;
    for (const [path, open] of this.#open) {
      if (over <= 0) return;
      if (open.state !== 'open' || open.busy > 0) continue;
      this.#close(path, open);
      over--;
    }
  }
}
