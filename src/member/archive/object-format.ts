/**
 * The envelope of every object in an archive:
 *
 *     "QARC" · format · object key · key id · [nonce] · content · XXH32 of all preceding bytes
 *
 * An empty key id means no encryption. Otherwise the content is sealed with AES-256-GCM, and all
 * bytes before it are authenticated. The master key is derived from the configured key with scrypt,
 * salted with the archive's id, and each object's key is an HMAC of its name. The checksum
 * distinguishes corruption from a wrong key.
 */
import { ByteReader, ByteWriter } from '../../base/binary.ts';
import { QuorateError } from '../../base/errors.ts';
import { readUint32, writeUint32 } from '../../base/fixed-numbers.ts';
import { xxhash32Of, xxhash32OfResizable } from '../../base/xxhash32.ts';
import { aesGcmNonceBytes } from '../../ports/crypto.ts';
import { settled } from '../../ports/settled.ts';
import type { Archive } from './archive.ts';

/** The newest format version that this release writes and reads. */
const archiveFormat = 1;
const magic = Uint8Array.of(0x51, 0x41, 0x52, 0x43);
const checksumBytes = 4;
const scryptSettings = { cost: 2 ** 14, blockSize: 8, parallelization: 1, hashBytes: 32 };

interface MasterKey {
  readonly id: string;
  readonly bytes: Uint8Array;
}

/** An object's content, and the id of the key that encrypted it. */
export interface Opened {
  readonly content: Uint8Array;
  readonly keyId: string;
}

export function corruptArchiveError(key: string, what: string): QuorateError {
  return new QuorateError('backup-damaged', `the backup is damaged: ${key} ${what}`, {
    details: { key },
  });
}

const utf8 = (text: string): Uint8Array => new TextEncoder().encode(text);
/** By archive id and key. A replica opens the same archive many times, and scrypt is slow by design. */
const derivedKeys = new WeakMap<Archive['ports'], Map<string, MasterKey>>();

async function masterKey(archive: Archive, text: string): Promise<MasterKey> {
  const known = derivedKeys.getOrInsertComputed(archive.ports, () => new Map<string, MasterKey>());
  const name = `${archive.id}/${text}`;
  const cached = known.get(name);
  if (cached !== undefined) return cached;
  const { crypto } = archive.ports;
  const salt = utf8(`quorate archive ${archive.id}`);
  const bytes = await settled<Uint8Array>((answer) =>
    crypto.scrypt({ ...scryptSettings, password: utf8(text), salt }, answer),
  );
  const key = { id: crypto.hmacSha256(bytes, utf8('key id')).subarray(0, 8).toHex(), bytes };
  known.set(name, key);
  return key;
}

/** The id of the key that encrypts new objects, or an empty string. */
export async function currentKeyId(archive: Archive): Promise<string> {
  const [text] = archive.keys;
  return text === undefined ? '' : (await masterKey(archive, text)).id;
}

/** @param into memory to overwrite with the object if that fits. It may hold the content. */
export async function encodeObject(
  archive: Archive,
  key: string,
  content: Uint8Array,
  into?: Uint8Array,
): Promise<Uint8Array> {
  const { crypto } = archive.ports;
  const [text] = archive.keys;
  const master = text === undefined ? undefined : await masterKey(archive, text);
  const writer = new ByteWriter().raw(magic).number(archiveFormat).text(key);
  const nonce = master === undefined ? new Uint8Array(0) : crypto.randomBytes(aesGcmNonceBytes);
  const head = writer
    .text(master?.id ?? '')
    .raw(nonce)
    .finish();
  const body =
    master === undefined
      ? content
      : crypto.seal(
          { key: crypto.hmacSha256(master.bytes, utf8(key)), nonce, associatedData: head },
          content,
        );
  const end = head.length + body.length;
  const length = end + checksumBytes;
  const fits = into !== undefined && length <= into.length;
  const bytes = fits ? into.subarray(0, length) : new Uint8Array(length);
  // The body moves first, because the head may overwrite its old place.
  bytes.set(body, head.length);
  bytes.set(head);
  // `into` may be resizable, which would slow `writeUint32` down for its other callers too.
  const checksum = new Uint8Array(checksumBytes);
  writeUint32(checksum, 0, xxhash32OfResizable(bytes.subarray(0, end)));
  bytes.set(checksum, end);
  return bytes;
}

/** @throws QuorateError `backup-damaged`, `format-too-new`, `wrong-secret` */
export async function decodeObject(
  archive: Archive,
  key: string,
  bytes: Uint8Array,
): Promise<Opened> {
  const end = bytes.length - checksumBytes;
  const checked = bytes.subarray(0, end);
  const isIntact =
    end > magic.length &&
    magic.every((byte, at) => bytes[at] === byte) &&
    xxhash32Of(checked) === readUint32(bytes, end);
  if (!isIntact) throw corruptArchiveError(key, 'is truncated or corrupt');
  const reader = new ByteReader(checked);
  const { keyId, nonce } = parsed(key, () => readHead(reader, key));
  const associatedData = checked.subarray(0, reader.offset);
  const body = reader.raw(reader.remaining);
  if (keyId === '') return { content: body, keyId };
  const { crypto } = archive.ports;
  for (const text of archive.keys) {
    const master = await masterKey(archive, text);
    if (master.id !== keyId) continue;
    const input = { key: crypto.hmacSha256(master.bytes, utf8(key)), nonce, associatedData };
    const content = crypto.open(input, body);
    if (content === null) throw corruptArchiveError(key, 'fails authentication');
    return { content, keyId };
  }
  const why =
    archive.keys.length === 0
      ? 'but no encryption key is configured'
      : 'with a key that is not among the configured encryption keys';
  const text = `the backup object ${key} is encrypted, ${why}: add the key that it was written with`;
  throw new QuorateError('wrong-secret', text, { details: { key, keyId } });
}

function readHead(reader: ByteReader, key: string): { keyId: string; nonce: Uint8Array } {
  reader.skip(magic.length);
  const format = reader.number();
  if (format > archiveFormat) {
    const text = `the backup object ${key} has format version ${format}, but this release supports only up to ${archiveFormat}: upgrade Quorate`;
    throw new QuorateError('format-too-new', text, { details: { key, format } });
  }
  const written = reader.text();
  if (written !== key) throw corruptArchiveError(key, `holds the content of ${written}`);
  const keyId = reader.text();
  return { keyId, nonce: reader.raw(keyId === '' ? 0 : aesGcmNonceBytes) };
}

/** Runs a decoder, and reports malformed input as a corrupt object. */
export function parsed<Value>(key: string, decode: () => Value): Value {
  try {
    return decode();
  } catch (error) {
    const isMalformed =
      error instanceof SyntaxError ||
      (error instanceof QuorateError && error.code === 'malformed-message');
    throw isMalformed ? corruptArchiveError(key, `is malformed: ${error.message}`) : error;
  }
}
