/** Durably zeroes a file range without allocating a large buffer. */
import type { DiskTask } from './disk-operation.ts';

const chunkBytes = 2 ** 20;

export function zeroTasks(path: string, from: number, to: number): DiskTask[] {
  if (from >= to) return [];
  const zeros = new Uint8Array(Math.min(chunkBytes, to - from));
  const tasks: DiskTask[] = [];
  for (let position = from; position < to; position += chunkBytes) {
    const buffers = [zeros.subarray(0, Math.min(chunkBytes, to - position))];
    tasks.push({ type: 'write', path, position, buffers, sync: false });
  }
  tasks.push({ type: 'sync', path });
  return tasks;
}
