/**
 * Authentication tokens. A simple token consists of random letters and the log index at which it
 * was issued; a member that has not applied that index yet waits for it. It expires when it has not
 * been used for a while, which each member measures for itself. A JWT (RFC 7519) is signed and
 * carries all of that itself.
 */

import { QuorateError } from '../base/errors.ts';
import { parseJson } from '../base/json.ts';
import { encodeJson } from '../base/json-bytes.ts';
import type { Clock } from '../ports/clock.ts';
import type { Caller } from './api.ts';

/** Signs and verifies JWTs with one fixed algorithm. */
export interface TokenSigner {
  /** The JWT header's `alg`; never `none`. */
  readonly algorithm: string;
  /** Absent if only the public key is known, in which case this member cannot issue tokens. */
  sign?(bytes: Uint8Array): Uint8Array;
  verify(bytes: Uint8Array, signature: Uint8Array): boolean;
}

const TOKENS_MAX = 100_000;
const simpleForm = /^[A-Za-z]{16}\.(\d{1,15})$/;
const letters = 'abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ';
export const tokenSecretLetters = 16;

interface Issued {
  readonly user: string;
  usedMs: number;
}

export class SimpleTokens {
  readonly #clock: Clock;
  readonly #ttlMs: number;
  /** In LRU order: the least recently used token comes first. */
  readonly #issued = new Map<string, Issued>();

  constructor(clock: Clock, ttlSeconds: number) {
    this.#clock = clock;
    this.#ttlMs = ttlSeconds * 1000;
  }

  /** Builds a token's secret by mapping each of 16 random bytes to one of 52 letters. */
  static secret(random: Uint8Array): string {
    return Array.from(random, (byte) => letters[byte % letters.length]).join('');
  }

  /** Registers a token. Every member calls this when it applies the token command. */
  issued(token: string, user: string): void {
    this.#forgetOld();
    if (this.#issued.size >= TOKENS_MAX) {
      const [oldest] = this.#issued.keys();
      this.#issued.delete(oldest!);
    }
    this.#issued.set(token, { user, usedMs: this.#clock.monotonicMs() });
  }

  user(token: string): string | undefined {
    const issued = this.#issued.get(token);
    if (issued === undefined) return undefined;
    const nowMs = this.#clock.monotonicMs();
    this.#issued.delete(token);
    if (nowMs - issued.usedMs > this.#ttlMs) return undefined;
    issued.usedMs = nowMs;
    this.#issued.set(token, issued);
    return issued.user;
  }

  /** Revokes a user's tokens, or all tokens if `user` is undefined. */
  revoke(user: string | undefined): void {
    for (const [token, issued] of this.#issued) {
      if (user === undefined || issued.user === user) this.#issued.delete(token);
    }
  }

  #forgetOld(): void {
    const beforeMs = this.#clock.monotonicMs() - this.#ttlMs;
    for (const [token, { usedMs }] of this.#issued) {
      if (usedMs >= beforeMs) return;
      this.#issued.delete(token);
    }
  }
}

/** The log index at which a simple token was issued; undefined if it is malformed. */
export function simpleTokenIndex(token: string): number | undefined {
  const found = simpleForm.exec(token);
  return found === null ? undefined : Number(found[1]);
}

/** @throws QuorateError `invalid-auth-token` */
export function readJwt(token: string, signer: TokenSigner, nowSeconds: number): Caller {
  const parts = token.split('.');
  const [head = '', body = '', signature = ''] = parts;
  const header = parts.length === 3 ? json(head) : undefined;
  // Never let the token choose the verification algorithm.
  if (header?.alg !== signer.algorithm) throw invalid('uses an unexpected algorithm');
  const signed = new TextEncoder().encode(`${head}.${body}`);
  const bytes = fromBase64Url(signature);
  if (bytes === undefined || !signer.verify(signed, bytes))
    throw invalid('has an invalid signature');
  const claims = json(body);
  const user = claims?.username;
  const revision = claims?.revision;
  const expires = claims?.exp;
  if (typeof user !== 'string' || typeof revision !== 'number' || typeof expires !== 'number') {
    throw invalid('lacks a username, revision or expiry');
  }
  if (expires <= nowSeconds) throw invalid('has expired');
  const { nbf: notBefore = 0, pwd: stamp } = claims!;
  if (typeof notBefore !== 'number' || notBefore > nowSeconds) throw invalid('is not valid yet');
  return typeof stamp === 'string' ? { user, revision, passwordStamp: stamp } : { user, revision };
}

/** @throws QuorateError `invalid-auth-token` if there is no private key */
export function makeJwt(caller: Caller, expiresSeconds: number, signer: TokenSigner): string {
  if (signer.sign === undefined) throw invalid('cannot be signed: no private key is configured');
  const head = toBase64Url(encodeJson({ alg: signer.algorithm, typ: 'JWT' }));
  const { user: username, revision, passwordStamp: pwd } = caller;
  const claims = { username, revision, exp: expiresSeconds, pwd };
  const signed = `${head}.${toBase64Url(encodeJson(claims))}`;
  return `${signed}.${toBase64Url(signer.sign(new TextEncoder().encode(signed)))}`;
}

function invalid(why: string): QuorateError {
  return new QuorateError('invalid-auth-token', `the auth token ${why}`);
}

/** The fields of a header or of claims that matter here, unchecked. */
interface JwtPart {
  readonly alg?: unknown;
  readonly username?: unknown;
  readonly revision?: unknown;
  readonly exp?: unknown;
  readonly nbf?: unknown;
  readonly pwd?: unknown;
}

function json(part: string): JwtPart | undefined {
  const bytes = fromBase64Url(part);
  if (bytes === undefined) return undefined;
  try {
    const value: unknown = parseJson(new TextDecoder('utf-8', { fatal: true }).decode(bytes));
    return typeof value === 'object' && value !== null ? value : undefined;
  } catch {
    return undefined;
  }
}

function toBase64Url(bytes: Uint8Array): string {
  return bytes.toBase64({ alphabet: 'base64url', omitPadding: true });
}

function fromBase64Url(text: string): Uint8Array | undefined {
  if (!/^[A-Za-z0-9_-]*$/.test(text)) return undefined;
  try {
    return Uint8Array.fromBase64(text, { alphabet: 'base64url' });
  } catch {
    return undefined;
  }
}
