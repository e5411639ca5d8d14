/** Makes a data directory behave like a volume of `diskBytesMax`, so that all handling of a full disk applies. */
import { QuorateError } from '../base/errors.ts';
import type { Answer, Done } from '../ports/callbacks.ts';
import type { Disk, DiskFile } from '../ports/disk.ts';
import { mapped, overlaid } from '../ports/overlaid.ts';
import type { Ports } from '../ports/ports.ts';
import type { OrderedStore } from '../ports/store.ts';
import { budgetedStore } from './budgeted-store.ts';
import { DiskBudget } from './disk-budget.ts';

const blockBytes = 4_096;

export function withDiskBudget<Given extends Ports>(ports: Given, bytesMax = Infinity): Given {
  if (bytesMax === Infinity) return ports;
  const { disk, stores } = ports;
  const budget = new DiskBudget(ports, bytesMax);
  return {
    ...ports,
    disk: budgetedDisk(disk, budget),
    stores: overlaid(stores, {
      open: (path, answer) => {
        const measured: Answer<OrderedStore> = (store) => budget.measure(() => answer(store));
        stores.open(
          path,
          mapped(measured, (store) => budgetedStore(store, path, budget)),
        );
      },
      remove: (path, done) => stores.remove(path, budget.freeing(done)),
    }),
  };
}

function budgetedDisk(disk: Disk, budget: DiskBudget): Disk {
  return overlaid(disk, {
    space: (answer) => budget.space(answer),
    // Another process may have used the directory until now.
    lock: (path, answer) => disk.lock(path, (lock) => budget.measure(() => answer(lock))),
    remove: (path, done, mayPause) => disk.remove(path, budget.freeing(done), mayPause),
    open: (path, mode, answer) =>
      disk.open(path, mode, (file) => {
        if (file instanceof QuorateError || mode === 'read') return answer(file);
        file.size((size) => {
          if (size instanceof QuorateError) file.close(() => answer(size));
          else answer(budgetedFile(file, size, budget));
        });
      }),
  });
}

function budgetedFile(file: DiskFile, sizeBytes: number, budget: DiskBudget): DiskFile {
  const { path } = file;
  const allocated = (bytes: number): number => Math.ceil(bytes / blockBytes) * blockBytes;
  let paidBytes = allocated(sizeBytes);
  const upTo = (endBytes: number, done: Done, write: (done: Done) => void): void => {
    const bytes = allocated(endBytes) - paidBytes;
    if (bytes <= 0) return write(done);
    budget.spend({ path, bytes }, done, (ended) => {
      paidBytes += bytes;
      write(ended);
    });
  };
  const endOf = (buffers: readonly Uint8Array[], position: number): number =>
    buffers.reduce((end, { length }) => end + length, position);
  return {
    path,
    write: (buffers, at, done) =>
      upTo(endOf(buffers, at), done, (ended) => file.write(buffers, at, ended)),
    writeAndSync: (buffers, at, done) =>
      upTo(endOf(buffers, at), done, (ended) => file.writeAndSync(buffers, at, ended)),
    preallocate: (bytes, done, mayPause) =>
      upTo(bytes, done, (ended) => file.preallocate(bytes, ended, mayPause)),
    truncate: (bytes, done) => {
      paidBytes = Math.min(paidBytes, allocated(bytes));
      upTo(bytes, done, (ended) => file.truncate(bytes, budget.freeing(ended)));
    },
    sync: (done) => file.sync(done),
    read: (into, at, answer) => file.read(into, at, answer),
    size: (answer) => file.size(answer),
    close: (done) => file.close(done),
  };
}
