/** Node's asynchronous file functions, as far as Quorate uses them, on I/O threads. */
import nodeFs from 'node:fs';
import type { IoThread, IoThreads } from './io-threads.ts';

type NodeFs = typeof nodeFs;
type Callback = (error: Error | null, value?: unknown) => void;

const descriptorCalls = ['fstat', 'fsync', 'fdatasync', 'ftruncate'] as const;
const pathCalls = [
  ...(['access', 'stat', 'lstat', 'statfs', 'readFile', 'writeFile'] as const),
  ...(['mkdir', 'rmdir', 'rm', 'rename', 'link', 'unlink'] as const),
];

export interface FileHandle
  extends Pick<nodeFs.promises.FileHandle, 'fd' | 'stat' | 'sync' | 'datasync' | 'close'> {
  read(into: Uint8Array, from: 0, length: number, position: number): Promise<{ bytesRead: number }>;
  write(bytes: Uint8Array, from: 0, length: number, at: number): Promise<{ bytesWritten: number }>;
  writeFile(bytes: Uint8Array): Promise<void>;
  truncate(sizeBytes: number): Promise<void>;
}

type Synchronous = Extract<keyof NodeFs, `${string}Sync` | 'constants'>;
type WithCallback =
  (typeof descriptorCalls)[number] | 'open' | 'close' | 'read' | 'write' | 'writev';

/** The part of `node:fs` that I/O threads implement. */
export interface FileSystem extends Pick<NodeFs, Synchronous | WithCallback> {
  readonly promises: Pick<NodeFs['promises'], (typeof pathCalls)[number] | 'readdir'> & {
    open(path: string, flags: string | number, mode?: number): Promise<FileHandle>;
    opendir(path: string): Promise<{ close(): Promise<void> }>;
  };
}

export function threadFiles(threads: IoThreads): FileSystem {
  const calls = callbacksOn(threads);
  const run = (name: string, ...args: unknown[]) => promised(calls.run, name, args);
  const promises = {
    ...Object.fromEntries(pathCalls.map((name) => [name, run.bind(null, name)])),
    open: async (...args: unknown[]) => handleOf(calls, await promised(calls.open, ...args)),
    opendir: (path: string) => run('visit', path).then(() => ({ close: async () => {} })),
    readdir: (path: string, options?: { withFileTypes?: boolean }) =>
      run(options?.withFileTypes ? 'entries' : 'readdir', path, options),
  };
  const onDescriptor = descriptorCalls.map((name) => [
    name,
    (...args: unknown[]) => calls.run(name, args.slice(0, -1), args.at(-1) as Callback),
  ]);
  return Object.setPrototypeOf({ ...calls, ...Object.fromEntries(onDescriptor), promises }, nodeFs);
}

/** File functions for many paths, which reject if one fails. On an I/O thread, each is one call. */
export interface PathBatches {
  readdir(paths: readonly string[]): Promise<string[][]>;
  stat(paths: readonly string[]): Promise<unknown>;
}

export function threadBatches(threads: IoThreads): PathBatches {
  const each = <Value>(name: keyof PathBatches, paths: readonly string[]) =>
    promised<Value[]>((done: Callback) => threads.run({ name: 'each', args: [name, paths], done }));
  return { readdir: (paths) => each('readdir', paths), stat: (paths) => each('stat', paths) };
}

function callbacksOn(threads: IoThreads) {
  const openers = new Map<number, IoThread>();

  function writev(file: number, buffers: readonly Uint8Array[], at: number | null, done: Callback) {
    const length = buffers.reduce((sum, buffer) => sum + buffer.length, 0);
    const fill = (bytes: Uint8Array): undefined => {
      let used = 0;
      for (const buffer of buffers) {
        bytes.set(buffer, used);
        used += buffer.length;
      }
    };
    threads.run({ name: 'write', args: [file, length, at], length, fill, done });
  }

  return {
    run(name: string, args: readonly unknown[], done: Callback): void {
      threads.run({
        name,
        args,
        done: (error, value) => done(error, value && revive(name, value)),
      });
    },
    open(...args: unknown[]): void {
      const done = args.pop() as Callback;
      threads.run({
        name: 'open',
        args,
        done(error, file, _bytes, thread) {
          if (error === null) {
            openers.set(file as number, thread);
            thread.held++;
          }
          done(error, file);
        },
      });
    },
    /** Only the thread that opened a file may close it. The caller does not wait for one that hangs. */
    close(file: number, done: Callback): void {
      const thread = openers.get(file);
      if (!openers.delete(file)) throw new Error(`the descriptor ${file} is not open`);
      let answer = done;
      threads.run({
        name: 'close',
        args: [file],
        thread,
        delayed() {
          answer = () => {};
          done(null);
        },
        done(error, _value, _bytes, opener) {
          opener.held--;
          answer(error);
        },
      });
    },
    writev,
    write(
      file: number,
      bytes: Uint8Array,
      from: number,
      length: number,
      at: number,
      done: Callback,
    ) {
      writev(file, [bytes.subarray(from, from + length)], at, done);
    },
    read(file: number, into: Uint8Array, from: number, length: number, at: number, done: Callback) {
      threads.run({
        name: 'read',
        args: [file, length, at],
        length,
        done(error, count, bytes) {
          if (error === null) into.set(bytes.subarray(0, count as number), from);
          done(error, count);
        },
      });
    },
  };
}

/** Fits the scratch memory, and keeps little of it in use. */
const writeFileStepBytes = 2 ** 20;

function handleOf(calls: ReturnType<typeof callbacksOn>, fd: number): FileHandle {
  const run = <Value>(name: string, ...args: unknown[]) =>
    promised<Value>(calls.run, name, [fd, ...args]);
  return {
    fd,
    stat: (() => run('fstat')) as FileHandle['stat'],
    sync: () => run('fsync'),
    datasync: () => run('fdatasync'),
    truncate: (sizeBytes) => run('ftruncate', sizeBytes),
    close: () => promised(calls.close, fd),
    read: async (...args) => ({ bytesRead: await promised(calls.read, fd, ...args) }),
    write: async (...args) => ({ bytesWritten: await promised(calls.write, fd, ...args) }),
    async writeFile(bytes) {
      for (let at = 0; at < bytes.length;) {
        const step = bytes.subarray(at, at + writeFileStepBytes);
        at += await promised<number>(calls.writev, fd, [step], null);
      }
    },
  };
}

function promised<Value>(call: (...args: never[]) => void, ...args: unknown[]): Promise<Value> {
  return new Promise((resolve, reject) => {
    const done: Callback = (error, value) => (error ? reject(error) : resolve(value as Value));
    Reflect.apply(call, undefined, [...args, done]);
  });
}

/** Restores the methods that cloning has dropped. */
function revive(name: string, value: unknown): unknown {
  if (value instanceof Uint8Array) return Buffer.from(value.buffer, value.byteOffset, value.length);
  if (name.endsWith('stat')) return Object.setPrototypeOf(value, nodeFs.Stats.prototype);
  if (name !== 'entries') return value;
  return (value as [object, boolean, boolean][]).map(([entry, isFile, isDirectory]) => ({
    ...entry,
    isFile: () => isFile,
    isDirectory: () => isDirectory,
  }));
}
