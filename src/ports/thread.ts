/** Threads of this process, which exchange structured clones. */

/** One end of the connection between two threads. Messages arrive in order. */
export interface ThreadPort {
  /** @param moved buffers in the message that the sender gives up, so they need not be copied */
  post(message: unknown, moved?: ArrayBuffer[]): void;
  onMessage(listener: (message: unknown) => void): void;
  /** Monotonic time with the same origin on every thread. */
  sharedNowMs(): number;
}

/** A worker thread, as its parent sees it. */
export interface Thread extends ThreadPort {
  /** Resolves with the reason when the thread has exited. */
  readonly exited: Promise<unknown>;
  /** Waits only for a bounded time, because a thread in a system call cannot be ended. */
  terminate(): Promise<void>;
  /** Returns a function that tells whether a file operation that runs now is still running. */
  watchFileCalls?(): () => boolean;
  /** Calls `listener` when the process exits while this thread runs. It may block to wait for the thread. */
  onProcessExit?(listener: (code: number) => void): void;
}
