/** A real crypto implementation for tests of pure code. */
import { NodeCrypto } from '../../src/platform/crypto/node-crypto.ts';

export const crypto = new NodeCrypto();
