/** Loads a release for the replicas of a simulated cluster. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { pathToFileURL } from 'node:url';
import { onTestFinished } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import type { Build } from './cluster-world.ts';

export async function releasedBuild(checkout: string): Promise<Build> {
  const load = (file: string) => import(pathToFileURL(`${checkout}/dist/src/${file}.js`).href);
  // The simulated disk and network throw the errors of this build.
  const { QuorateError: Released } = await load('base/errors');
  const isError = (error: object) =>
    [Released, QuorateError].some(({ prototype }) =>
      Object.prototype.isPrototypeOf.call(prototype, error),
    );
  Object.defineProperty(Released, Symbol.hasInstance, { value: isError, configurable: true });
  onTestFinished(() => void Reflect.deleteProperty(Released, Symbol.hasInstance));
  // The entry point, which is a bundle of its own, would set this.
  const { lockScopes } = await load('store/runtime/lock-scopes');
  lockScopes.storage = new AsyncLocalStorage();
  const files = ['store/open', 'store/open-options', 'machine/definition', 'machine/parts'];
  return Object.assign({}, ...(await Promise.all(files.map(load))));
}
