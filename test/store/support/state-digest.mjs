/** Digests all replicated data of an embedded store, so that processes can compare it. */
import { createHash } from 'node:crypto';

/** @param {object} store from the sources or the build */
export function stateDigest(store) {
  const { engine } = Reflect.get(store, 'served').member;
  const { machine } = engine.replica(1);
  const sum = createHash('sha256');
  for (const chunk of machine.snapshot()) sum.update(chunk);
  return `${machine.appliedIndex} ${sum.digest('hex')}`;
}
