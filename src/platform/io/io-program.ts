/**
 * The program of an I/O thread, which runs one synchronous call at a time. It is started from its
 * source text, because Node loads a module through libuv's pool. So it can use nothing outside itself.
 */
import type { Dirent } from 'node:fs';
import type { RootDatabase } from 'lmdb';

export interface IoSetup {
  /** Carries the bytes of a call in both directions. */
  readonly scratch: Uint8Array;
  /** A counter that is odd while a call runs. */
  readonly progress: Int32Array;
  /** Not zero once the process exits. */
  readonly exiting: Int32Array;
  readonly slot: SlotMemory;
}

/** See write-slot.ts. */
export interface SlotMemory {
  /** One of `orders`. The thread resets it. */
  readonly order: Int32Array;
  readonly orders: { readonly none: number; readonly write: number; readonly leave: number };
  /** Notified after each write. */
  readonly written: Int32Array;
  /**
   * A write's descriptor, length and position. Its result replaces the first: the bytes written, or
   * the negated length of an error, which the scratch memory then holds as JSON.
   */
  readonly numbers: Float64Array;
}

/** The third element replaces the scratch memory, if that is too small. */
export type IoRequest = readonly [name: string, args: readonly unknown[], large?: Uint8Array];
export type IoReply = readonly [
  error: object | null,
  value?: unknown,
  large?: Uint8Array | undefined,
];

type Perform = (request: IoRequest) => IoReply;

export function ioProgram(load: NodeJS.Require): Perform {
  const threads: typeof import('node:worker_threads') = load('node:worker_threads');
  const fs: typeof import('node:fs') = load('node:fs');
  const { scratch }: IoSetup = threads.workerData;
  const databases = new Map<number, RootDatabase<Uint8Array, Uint8Array>>();
  let addressOf: (bytes: Uint8Array) => number;
  let abort: unknown;
  let bytes = scratch;

  const appended = { append: true };

  /** An append saves the search and fills pages completely. It returns false if the key is not the last. */
  function putLast(
    database: RootDatabase<Uint8Array, Uint8Array>,
    key: Uint8Array,
    value: Uint8Array,
  ) {
    const isPut: unknown = database.putSync(key, value, appended);
    if (isPut !== true) database.putSync(key, value);
  }

  const calls = {
    write: (descriptor: number, length: number, position: number | null) =>
      fs.writeSync(descriptor, bytes, 0, length, position),
    read: (descriptor: number, length: number, position: number) =>
      fs.readSync(descriptor, bytes, 0, length, position),
    visit: (directory: string) => fs.opendirSync(directory).closeSync(),
    entries: (directory: string, options: { withFileTypes: true }) =>
      fs
        .readdirSync(directory, options)
        .map((each: Dirent) => [{ ...each }, each.isFile(), each.isDirectory()]),
    each: (name: string, paths: string[]) => paths.map((at) => Reflect.get(fs, `${name}Sync`)(at)),
    scrypt: (...args: unknown[]) => load('node:crypto').scryptSync(...args),

    attach(id: number, library: string, file: string, inode: bigint, settings: object): void {
      // Otherwise LMDB would create a file that the reader does not see.
      if (fs.statSync(file, { bigint: true }).ino !== inode)
        throw new Error(`${file} was replaced while it was open`);
      const lmdb = load(library);
      addressOf = lmdb.nativeAddon.getBufferAddress;
      abort = lmdb.ABORT;
      const encoder = { encode: (value: Uint8Array) => value };
      databases.set(id, lmdb.open({ ...settings, encoder, keyEncoding: 'binary' }));
    },
    /** See ports/packed-writes.ts for the format. */
    commit(id: number, length: number): void {
      const database = databases.get(id)!;
      const head = new DataView(bytes.buffer);
      // `lmdb` cannot find the address of shared memory from a plain view.
      const value = Object.assign(bytes.subarray(), {
        address: addressOf(bytes),
        start: 0,
        end: 0,
      });
      // An abort drops even an empty free list. See "Large values" in storage/README.md.
      database.transactionSync(() => abort);
      database.transactionSync(() => {
        for (let at = 0; at < length; at = value.end) {
          const kind = head.getUint8(at);
          value.start = at + 7 + head.getUint16(at + 1);
          value.end = value.start + head.getUint32(at + 3);
          const key = bytes.subarray(at + 7, value.start);
          if (kind === 0) database.putSync(key, value);
          else if (kind === 1) putLast(database, key, value);
          else if (kind === 2) database.removeSync(key);
          else database.clearSync();
        }
      });
    },
    detach(id: number): void {
      // This is synchronous, because the handle has no asynchronous writes.
      void databases.get(id)!.close();
      databases.delete(id);
    },
  };

  return ([name, args, large]) => {
    bytes = large ?? scratch;
    const call = Object.hasOwn(calls, name)
      ? Reflect.get(calls, name)
      : Reflect.get(fs, `${name}Sync`);
    return [null, call(...args), bytes];
  };
}

/** Posts one message when it is ready, and then replies to each request. */
export function ioLoop(load: NodeJS.Require, perform: Perform): void {
  const threads: typeof import('node:worker_threads') = load('node:worker_threads');
  const fs: typeof import('node:fs') = load('node:fs');
  const port = threads.parentPort!;
  const { scratch, progress, exiting, slot }: IoSetup = threads.workerData;
  const { order, orders, written, numbers } = slot;
  // Cloning an error would drop its code.
  const fieldsOf = (error: unknown) => ({ ...Object(error), message: Object(error).message });

  /** Runs a call that never throws, unless the process exits. */
  function counted<Result>(call: () => Result): Result | undefined {
    Atomics.add(progress, 0, 1);
    const result = Atomics.load(exiting, 0) === 0 ? call() : undefined;
    Atomics.add(progress, 0, 1);
    // Only an exit waits for this, and a notification takes a lock that all threads share.
    if (Atomics.load(exiting, 0) !== 0) Atomics.notify(progress, 0);
    return result;
  }

  function serveMessage(request: IoRequest): void {
    const reply = counted((): IoReply => {
      try {
        return perform(request);
      } catch (error) {
        return [fieldsOf(error), undefined, request[2]];
      }
    });
    if (reply === undefined) return;
    // This thread seldom collects garbage, so it gives large buffers away.
    const moved = [request[2], reply[1]]
      .filter((each) => each instanceof Uint8Array && each.length > Buffer.poolSize)
      .map((each) => (each as Uint8Array<ArrayBuffer>).buffer);
    port.postMessage(request[2] === undefined ? reply.slice(0, 2) : reply, moved);
  }

  function nextOrder(): number {
    while (Atomics.load(order, 0) === orders.none) Atomics.wait(order, 0, orders.none);
    return Atomics.exchange(order, 0, orders.none);
  }

  /** It bypasses `perform` and allocates nothing, because V8 seldom optimizes this thread's code. */
  function writeSlot(): number {
    try {
      return fs.writeSync(numbers[0]!, scratch, 0, numbers[1], numbers[2]);
    } catch (error) {
      const text = Buffer.from(JSON.stringify(fieldsOf(error)));
      scratch.set(text);
      return -text.length;
    }
  }

  function serveSlot(): void {
    const result = counted(writeSlot);
    if (result === undefined) return;
    numbers[0] = result;
    Atomics.notify(written, 0);
  }

  port.on('message', (request: IoRequest) => {
    serveMessage(request);
    // Other calls may leave work for the event loop, so the thread does not block after them.
    if (request[0] !== 'write') return;
    while (nextOrder() === orders.write) serveSlot();
  });
  port.postMessage([null]);
}
