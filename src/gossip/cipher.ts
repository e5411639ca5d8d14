/**
 * The gossip cipher: AES-GCM with random 12-byte nonces, on the crypto port. The probability of a
 * nonce collision stays below 2^-32 for 2^32 packets per key (NIST SP 800-38D, 8.3), which is years
 * of gossip. Key rotation resets the count.
 */
import { aesGcmNonceBytes, type Crypto } from '../ports/crypto.ts';
import type { GossipCipher } from '../swim/api.ts';

/** Adapts `crypto` to the core's cipher interface. */
export function gossipCipher(crypto: Crypto): GossipCipher {
  return {
    nonce: () => crypto.randomBytes(aesGcmNonceBytes),
    seal: (key, nonce, plaintext, aad) =>
      crypto.seal({ key, nonce, associatedData: aad }, plaintext),
    open: (key, nonce, sealed, aad) =>
      crypto.open({ key, nonce, associatedData: aad }, sealed) ?? undefined,
  };
}
