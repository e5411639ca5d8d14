/**
 * The error for malformed input in `swim/wire`. It never escapes the core: the packet or stream
 * decoder catches it, drops the input and counts `reason`.
 */
export class WireError extends Error {
  override readonly name = 'WireError';
  /** A short, stable counter name, such as `truncated`. */
  readonly reason: string;

  constructor(reason: string, message: string = reason) {
    super(message);
    this.reason = reason;
  }
}

/** Thrown on incomplete input. A stream retries once it has `bytesNeeded` bytes. */
export class NeedMoreBytes extends WireError {
  /** The minimum total buffer length at which a retry can succeed. */
  readonly bytesNeeded: number;

  constructor(bytesNeeded: number) {
    super('truncated');
    this.bytesNeeded = bytesNeeded;
  }
}
