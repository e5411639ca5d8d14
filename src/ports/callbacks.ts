/**
 * The callback conventions of the ports. The engine is event-driven, and a promise per write would
 * cost more CPU than the write itself. Higher layers wrap callbacks in promises for readability.
 *
 * The conformance suites check these rules for every callback:
 * 1. It is called exactly once (or once per event), unless the process dies or its owner documents
 *    otherwise.
 * 2. It is never called synchronously.
 * 3. Operational errors are passed as a {@link QuorateError}. A port throws only for misuse, such
 *    as a negative position or a closed file, with an `AssertionError`.
 * 4. Bytes are plain `Uint8Array`s, never a platform subclass.
 */
import type { QuorateError } from '../base/errors.ts';

/** The callback of an operation without a result. It receives `null` or the error. */
export type Done = (error: QuorateError | null) => void;

/** A callback that receives a result or an error. Distinguish them with `instanceof`. */
export type Answer<T> = (answer: T | QuorateError) => void;

/** Cancels an operation. It is safe to call twice, or after completion. */
export type Cancel = () => void;
