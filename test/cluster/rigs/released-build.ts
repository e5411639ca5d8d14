/** Loads a release for the replicas of a simulated cluster. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { existsSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { onTestFinished } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import { sha256Hex } from '../../../src/platform/crypto/text-hash.ts';
import { bindContext } from '../../../src/platform/process/async-context.ts';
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
  // The entry point, which is a bundle of its own, would set these.
  const files = ['machine/definition', 'machine/parts'];
  if (existsSync(`${checkout}/dist/src/store/open.js`)) {
    // Release 0.8 has another layout.
    (await load('store/runtime/lock-scopes')).lockScopes.storage = new AsyncLocalStorage();
    files.push('store/open', 'store/open-options');
  } else {
    const { handlerContext } = await load('store/runtime/handler-context');
    handlerContext.install({ storage: new AsyncLocalStorage(), bind: bindContext });
    (await load('store/keys/derived-ids')).idHash.sha256Hex = sha256Hex;
    files.push('store/backends/embedded/open-backend', 'store/store-on');
  }
  return Object.assign({}, ...(await Promise.all(files.map(load))));
}
