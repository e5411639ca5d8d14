/** Signs and verifies tokens (RFC 7518) with one pinned algorithm. */

/** The supported JWT algorithms, which exclude `none`. */
export const signatureAlgorithms: readonly string[] = [
  ...['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512'],
  ...['ES256', 'ES384', 'ES512', 'EdDSA', 'HS256', 'HS384', 'HS512'],
];

/** Signs and verifies with one algorithm and key. */
export interface Signer {
  readonly algorithm: string;
  /** Present only if the private key is available. */
  sign?(bytes: Uint8Array): Uint8Array;
  verify(bytes: Uint8Array, signature: Uint8Array): boolean;
}

/** A signer's algorithm and keys: PEM text, or the secret itself for `HS…`. */
export interface SignerInput {
  readonly algorithm: string;
  readonly publicKey?: string;
  readonly privateKey?: string;
}

/** Makes signers. */
export interface Signing {
  /** Throws `invalid-config` for an unknown algorithm, or an invalid or mismatched key. */
  signer(input: SignerInput): Signer;
}
