/** Public-key encryption for a message that only its requester may read. */

/** A key pair that lives in memory only. */
export interface Recipient {
  readonly publicKey: Uint8Array;
  /** Throws if the message was sealed for another key, or was changed. */
  open(sealed: Uint8Array): Uint8Array;
}

export interface SealedBoxes {
  recipient(): Recipient;
  /** Throws if the key is invalid. */
  seal(publicKey: Uint8Array, message: Uint8Array): Uint8Array;
}
