/** Lets a process detect that an operator has restored the store since it began to use it. */
import type { CancelSignal } from '../base/cancel-signal.ts';
import { QuorateError } from '../base/errors.ts';

/** Identifies the data that an application has seen. It changes with each restore by an operator. */
export interface History {
  readonly storeId: string;
  readonly restores: number;
}

/** A backend whose store an operator may restore while processes share its directory. */
export interface HasHistory {
  /** Fires with the {@link History} that the backend serves, once that is known. */
  readonly history?: CancelSignal | undefined;
}

export function isSameHistory(a: History, b: History): boolean {
  return a.storeId === b.storeId && a.restores === b.restores;
}

export function restoredError(subject = 'the store'): QuorateError {
  const text = `${subject} was restored or replaced, so what this process has read may no longer be true: restart it`;
  return new QuorateError('cluster-restored', text);
}
