/** Sealed boxes from P-256 and AES-256-GCM: `sender's public key, tag, ciphertext`. */
import { createCipheriv, createDecipheriv, createECDH, createHash, type ECDH } from 'node:crypto';
import type { SealedBoxes } from '../../ports/sealed-box.ts';

const publicKeyBytes = 65;
const tagBytes = 16;
/** Each message has a new sender key, so the nonce can be constant. */
const nonce = new Uint8Array(12);

function keyPair(): ECDH {
  const pair = createECDH('prime256v1');
  pair.generateKeys();
  return pair;
}

function sharedKey(own: ECDH, other: Uint8Array): Uint8Array {
  return createHash('sha256').update(own.computeSecret(other)).digest();
}

export const nodeSealedBoxes: SealedBoxes = {
  recipient() {
    const own = keyPair();
    return {
      publicKey: own.getPublicKey(),
      open(sealed) {
        const key = sharedKey(own, sealed.subarray(0, publicKeyBytes));
        const cipher = createDecipheriv('aes-256-gcm', key, nonce, { authTagLength: tagBytes });
        cipher.setAuthTag(sealed.subarray(publicKeyBytes, publicKeyBytes + tagBytes));
        const message = cipher.update(sealed.subarray(publicKeyBytes + tagBytes));
        return Buffer.concat([message, cipher.final()]);
      },
    };
  },

  seal(publicKey, message) {
    const own = keyPair();
    const cipher = createCipheriv('aes-256-gcm', sharedKey(own, publicKey), nonce);
    const parts = [cipher.update(message), cipher.final()];
    return Buffer.concat([own.getPublicKey(), cipher.getAuthTag(), ...parts]);
  },
};
