/** Lets a process detect that an operator has restored the store since it began to use it. */
import { QuorateError } from '../base/errors.ts';

/** Identifies the data that an application has seen. It changes with each restore by an operator. */
export interface History {
  readonly storeId: string;
  readonly restores: number;
}

export function isSameHistory(a: History, b: History): boolean {
  return a.storeId === b.storeId && a.restores === b.restores;
}

export function restoredError(subject = 'the store'): QuorateError {
  const text = `${subject} was restored or replaced, so what this process has read may no longer be true: restart it`;
  return new QuorateError('cluster-restored', text);
}
