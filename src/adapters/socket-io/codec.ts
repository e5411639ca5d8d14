/**
 * JSON with binary data and dates. Those are listed by path beside the value, so that no payload can be
 * mistaken for a placeholder. Instances of different releases exchange this format.
 */

import type { ClusterMessage, ClusterResponse } from 'socket.io-adapter';
import { ByteReader, ByteWriter } from '../../base/binary.ts';
import { QuorateError } from '../../base/errors.ts';
import { stringifyJson } from '../../base/json.ts';

export type BusMessage = ClusterMessage | ClusterResponse;

type Container = Record<string, unknown>;
type Extra = [kind: 'binary' | 'date', ...path: string[]];

/** An encoded snapshot of a value. */
export interface Encoded {
  readonly json: string;
  readonly blobs: readonly Uint8Array[];
  /** Approximate, in bytes. */
  readonly size: number;
}

const formatVersion = 1;

/** Throws for what JSON cannot represent, such as a cycle. */
export function encode(root: object): Encoded {
  const extras: Extra[] = [];
  const blobs: Uint8Array[] = [];
  const path: string[] = [];
  // Copies only the containers on the way to binary data.
  const strip = (given: object): unknown => {
    const bytes = bytesOf(given);
    if (bytes !== undefined) {
      extras.push(['binary', ...path]);
      blobs.push(bytes.slice());
      return null;
    }
    if (given instanceof Date) extras.push(['date', ...path]);
    const { toJSON } = given as Container;
    const value = (typeof toJSON === 'function' ? toJSON.call(given) : given) as Container;
    if (typeof value !== 'object' || value === null) return value;
    let copy: Container | undefined;
    for (const key of Object.keys(value)) {
      const child = value[key];
      if (typeof child !== 'object' || child === null) continue;
      path.push(key);
      const stripped = strip(child);
      path.pop();
      if (stripped === child) continue;
      copy ??= (Array.isArray(value) ? [...value] : { ...value }) as Container;
      copy[key] = stripped;
    }
    return copy ?? value;
  };
  const json = stringifyJson([strip(root), extras]);
  return { json, blobs, size: blobs.reduce((sum, { length }) => sum + length, json.length) };
}

export function pack(values: readonly Encoded[]): Uint8Array {
  const writer = new ByteWriter(values.reduce((sum, { size }) => sum + size + 8, 16));
  writer.byte(formatVersion).text(`[${values.map(({ json }) => json).join()}]`);
  for (const { blobs } of values) for (const blob of blobs) writer.bytes(blob);
  return writer.finish();
}

/** Binary data comes back as Buffers, as it does from Socket.IO. */
export function unpack(bytes: Uint8Array): unknown[] {
  const reader = new ByteReader(bytes);
  if (reader.byte() !== formatVersion) throw malformed();
  return (JSON.parse(reader.text()) as [Container, Extra[]][]).map(([root, extras]) => {
    for (const [kind, ...path] of extras) {
      const key = path.pop()!;
      const parent = path.reduce(ownProperty, root);
      const stored = String(ownProperty(parent, key));
      parent[key] = kind === 'date' ? new Date(stored) : Buffer.from(reader.bytes());
    }
    return root;
  });
}

function bytesOf(value: object): Uint8Array | undefined {
  if (ArrayBuffer.isView(value))
    return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
  return value instanceof ArrayBuffer ? new Uint8Array(value) : undefined;
}

function ownProperty(parent: Container, key: string): Container {
  if (!Object.hasOwn(parent, key)) throw malformed();
  return parent[key] as Container;
}

function malformed(): QuorateError {
  return new QuorateError(
    'malformed-message',
    'a message was not written by the Socket.IO adapter: give the adapter a topic of its own',
  );
}
