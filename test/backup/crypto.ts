/** Real cryptography, for tests of what is pure. */
import { NodeCrypto } from '../../src/platform/crypto/node-crypto.ts';

export const crypto = new NodeCrypto();
