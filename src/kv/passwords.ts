/**
 * Passwords. They are hashed with scrypt before anything is replicated, compared in constant time,
 * and checked at the same cost whether or not the user exists. Users imported from an etcd keep
 * their bcrypt hashes until they change their passwords. A correct password is remembered as a
 * keyed digest that only this process can compute, so that frequent logins cost little. Logins with
 * the same name and password share one check, so a fleet that starts, or retries an old password,
 * counts as one guess.
 */
import { ByteReader, ByteWriter } from '../base/binary.ts';
import { QuorateError } from '../base/errors.ts';
import { authNameBytesMax } from '../mvcc/auth-rules.ts';
import type { AuthUser } from '../mvcc/auth-table.ts';
import { type Bcrypt, bcryptCost, bcryptCostMax } from '../ports/bcrypt.ts';
import type { Answer } from '../ports/callbacks.ts';
import type { Clock } from '../ports/clock.ts';
import type { Crypto } from '../ports/crypto.ts';
import { settled } from '../ports/settled.ts';

/** The usual scrypt cost for interactive logins: 16 MiB and tens of milliseconds. */
const scryptCost = { cost: 2 ** 14, blockSize: 8, parallelization: 1, hashBytes: 32 };
const FORMAT = 1;
const saltBytes = 16;
/** The most concurrent scrypt calls. They run on the thread pool, which disk I/O also needs. */
const RUNNING_MAX = 2;
const WAITING_MAX = 1024;
const REMEMBERED_MAX = 1000;
/** Different passwords checked per name in {@link GUESSES_WITHIN_MS}; more are rejected unchecked. */
const GUESSES_MAX = 20;
const GUESSES_WITHIN_MS = 10_000;
const NAMES_MAX = 10_000;

interface Remembered {
  readonly hash: Uint8Array;
  readonly digest: Uint8Array;
}

/** The recent checks against one user's hash, finished or not, by the password's digest. */
interface Guesses {
  readonly hash: Uint8Array | undefined;
  readonly sinceMs: number;
  readonly results: Map<string, Promise<boolean>>;
}

export class Passwords {
  readonly #crypto: Crypto;
  readonly #clock: Clock;
  readonly #key: Uint8Array;
  readonly #remembered = new Map<string, Remembered>();
  readonly #guesses = new Map<string, Guesses>();
  #running = 0;
  readonly #waiting: (() => void)[] = [];
  readonly #dummy: Uint8Array;
  readonly #bcrypt: Bcrypt | undefined;

  constructor({
    crypto,
    clock,
    bcrypt,
  }: {
    readonly crypto: Crypto;
    readonly clock: Clock;
    /** Without it, users imported from etcd cannot log in. */
    readonly bcrypt?: Bcrypt | undefined;
  }) {
    this.#bcrypt = bcrypt;
    this.#crypto = crypto;
    this.#clock = clock;
    this.#key = crypto.randomBytes(32);
    this.#dummy = encodeHash(crypto.randomBytes(saltBytes), crypto.randomBytes(32));
  }

  /** @throws QuorateError `too-many-attempts` */
  async hash(password: string): Promise<Uint8Array> {
    const salt = this.#crypto.randomBytes(saltBytes);
    return encodeHash(salt, await this.#scrypt(password, salt));
  }

  /**
   * Checks a user's password.
   * @param users all users, so that an unknown name takes as long to check as a real one
   * @throws QuorateError `too-many-attempts`
   */
  async check(
    name: string,
    password: string,
    { user, users }: { readonly user: AuthUser | undefined; readonly users: Iterable<AuthUser> },
  ): Promise<boolean> {
    const digest = this.#crypto.hmacSha256(this.#key, new TextEncoder().encode(password));
    const known = this.#remembered.get(name);
    if (known !== undefined && known.hash === user?.passwordHash) {
      if (this.#crypto.equal(known.digest, digest)) return true;
    }
    const { results } = this.#guessesAt(name, user?.passwordHash);
    const guess = digest.toBase64();
    const earlier = results.get(guess);
    if (earlier !== undefined) return earlier;
    if (results.size >= GUESSES_MAX)
      throw new QuorateError('too-many-attempts', 'too many failed logins for this user');
    const usable = user !== undefined && !user.noPassword && this.#isHash(user.passwordHash);
    const result = this.#fits(password, usable ? user.passwordHash : this.#likely(users)).then(
      (same) => {
        if (!same || !usable) return false;
        if (this.#remembered.size >= REMEMBERED_MAX) this.#remembered.clear();
        this.#remembered.set(name, { hash: user.passwordHash, digest });
        results.delete(guess);
        return true;
      },
      (error: unknown) => {
        results.delete(guess);
        throw error;
      },
    );
    results.set(guess, result);
    return result;
  }

  /** Whether this member can verify a hash of this format and cost. */
  #isHash(hash: Uint8Array): boolean {
    const cost = bcryptCost(hash);
    if (cost === undefined) return isScrypt(hash);
    return this.#bcrypt !== undefined && cost <= bcryptCostMax;
  }

  /** A decoy hash that costs as much as a real one: bcrypt while any imported hash remains. */
  #likely(users: Iterable<AuthUser>): Uint8Array {
    for (const { passwordHash } of users) {
      if (bcryptCost(passwordHash) !== undefined && this.#isHash(passwordHash)) return passwordHash;
    }
    return this.#dummy;
  }

  async #fits(password: string, stored: Uint8Array): Promise<boolean> {
    if (bcryptCost(stored) === undefined) {
      const { salt, hash } = decodeHash(stored);
      return this.#crypto.equal(await this.#scrypt(password, salt), hash);
    }
    const text = new TextDecoder().decode(stored);
    return this.#oneOfFew<boolean>((answer) => this.#bcrypt!.matches(password, text, answer));
  }

  #guessesAt(name: string, hash: Uint8Array | undefined): Guesses {
    // No user has a longer name.
    const key = name.length > authNameBytesMax ? '' : name;
    const nowMs = this.#clock.monotonicMs();
    const known = this.#guesses.get(key);
    const isRecent = known !== undefined && nowMs - known.sinceMs <= GUESSES_WITHIN_MS;
    if (isRecent && known.hash === hash) return known;
    if (this.#guesses.size >= NAMES_MAX) this.#guesses.clear();
    const guesses = { hash, sinceMs: nowMs, results: new Map() };
    this.#guesses.set(key, guesses);
    return guesses;
  }

  #scrypt(password: string, salt: Uint8Array): Promise<Uint8Array> {
    const input = { ...scryptCost, salt, password: new TextEncoder().encode(password) };
    return this.#oneOfFew((answer) => this.#crypto.scrypt(input, answer));
  }

  /** @throws QuorateError `too-many-attempts` */
  async #oneOfFew<Value>(start: (answer: Answer<Value>) => void): Promise<Value> {
    if (this.#running >= RUNNING_MAX) {
      if (this.#waiting.length >= WAITING_MAX) {
        throw new QuorateError('too-many-attempts', 'too many concurrent password checks');
      }
      await new Promise<void>((resolve) => void this.#waiting.push(resolve));
    }
    this.#running++;
    try {
      return await settled(start);
    } finally {
      this.#running--;
      this.#waiting.shift()?.();
    }
  }
}

function encodeHash(salt: Uint8Array, hash: Uint8Array): Uint8Array {
  return new ByteWriter(64).byte(FORMAT).bytes(salt).bytes(hash).finish().slice();
}

function decodeHash(bytes: Uint8Array): { salt: Uint8Array; hash: Uint8Array } {
  const reader = new ByteReader(bytes);
  reader.byte();
  return { salt: reader.bytes(), hash: reader.bytes() };
}

function isScrypt(bytes: Uint8Array): boolean {
  return bytes.length === 3 + saltBytes + scryptCost.hashBytes && bytes[0] === FORMAT;
}
