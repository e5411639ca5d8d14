/**
 * Decodes requests of Serf's agent RPC.
 *
 * The stream is a sequence of unframed msgpack maps: a header `{Command, Seq}` and usually a body.
 * Unknown fields are skipped and missing ones get Go's zero values, for compatibility with older
 * and newer clients.
 */
import { type FieldReaders, flag, readFields, uint } from '../../swim/wire/msgpack-fields.ts';
import type { MsgpackReader } from '../../swim/wire/msgpack-reader.ts';
import { textOf } from '../../swim/wire/text.ts';
import { WireError } from '../../swim/wire/wire-error.ts';

/** The maximum size of a string or payload from a client, in bytes. */
const rawBytesMax = 64 * 1024;

/** The maximum number of items in a list or map of a request. */
const itemsMax = 4_096;

/** A request, by command. */
export type RpcRequest =
  | { readonly command: 'handshake'; readonly version: number }
  | { readonly command: 'auth'; readonly authKey: string }
  | {
      readonly command: 'event';
      readonly name: string;
      readonly payload: Uint8Array;
      readonly coalesce: boolean;
    }
  | { readonly command: 'force-leave'; readonly node: string; readonly prune: boolean }
  | { readonly command: 'join'; readonly existing: readonly string[]; readonly replay: boolean }
  | { readonly command: 'members' }
  | {
      readonly command: 'members-filtered';
      readonly tags: ReadonlyMap<string, string>;
      readonly status: string;
      readonly name: string;
    }
  | {
      readonly command: 'tags';
      readonly tags: ReadonlyMap<string, string>;
      readonly deleteTags: readonly string[];
    }
  | { readonly command: 'stream'; readonly type: string }
  | { readonly command: 'monitor'; readonly logLevel: string }
  | { readonly command: 'stop'; readonly stop: number }
  | {
      readonly command: 'query';
      readonly filterNodes: readonly string[];
      readonly filterTags: ReadonlyMap<string, string>;
      readonly requestAck: boolean;
      readonly relayFactor: number;
      readonly timeoutMs: number;
      readonly name: string;
      readonly payload: Uint8Array;
    }
  | { readonly command: 'respond'; readonly id: number; readonly payload: Uint8Array }
  | { readonly command: 'install-key' | 'use-key' | 'remove-key'; readonly key: string }
  | { readonly command: 'list-keys' }
  | { readonly command: 'stats' }
  | { readonly command: 'get-coordinate'; readonly node: string }
  | { readonly command: 'leave' };

/** A request with its sequence number. `request` is undefined if the command is unknown. */
export interface ReadRequest {
  readonly seq: number;
  readonly request: RpcRequest | undefined;
}

/**
 * Reads a header and body. Throws `NeedMoreBytes` if they are incomplete, or another `WireError` if
 * they are malformed.
 */
export function readRequest(reader: MsgpackReader): ReadRequest {
  const header = readStruct(reader, { Command: text, Seq: uint });
  const seq = header.Seq ?? 0;
  const command = header.Command ?? '';
  const read = Object.hasOwn(bodies, command) ? bodies[command as keyof typeof bodies] : undefined;
  return { seq, request: read?.(reader) };
}

const bodies = {
  handshake: (reader) => {
    const { Version = 0 } = readStruct(reader, { Version: uint });
    return { command: 'handshake', version: Version };
  },
  auth: (reader) => {
    const { AuthKey = '' } = readStruct(reader, { AuthKey: text });
    return { command: 'auth', authKey: AuthKey };
  },
  event: (reader) => {
    const body = readStruct(reader, { Name: text, Payload: bytes, Coalesce: flag });
    const { Name = '', Payload = new Uint8Array(0), Coalesce = false } = body;
    return { command: 'event', name: Name, payload: Payload, coalesce: Coalesce };
  },
  'force-leave': (reader) => {
    const { Node = '', Prune = false } = readStruct(reader, { Node: text, Prune: flag });
    return { command: 'force-leave', node: Node, prune: Prune };
  },
  join: (reader) => {
    const { Existing = [], Replay = false } = readStruct(reader, { Existing: texts, Replay: flag });
    return { command: 'join', existing: Existing, replay: Replay };
  },
  members: () => ({ command: 'members' }),
  'members-filtered': (reader) => {
    const body = readStruct(reader, { Tags: textMap, Status: text, Name: text });
    const { Tags = new Map(), Status = '', Name = '' } = body;
    return { command: 'members-filtered', tags: Tags, status: Status, name: Name };
  },
  tags: (reader) => {
    const body = readStruct(reader, { Tags: textMap, DeleteTags: texts });
    return { command: 'tags', tags: body.Tags ?? new Map(), deleteTags: body.DeleteTags ?? [] };
  },
  stream: (reader) => {
    const { Type = '' } = readStruct(reader, { Type: text });
    return { command: 'stream', type: Type };
  },
  monitor: (reader) => {
    const { LogLevel = '' } = readStruct(reader, { LogLevel: text });
    return { command: 'monitor', logLevel: LogLevel };
  },
  stop: (reader) => {
    const { Stop = 0 } = readStruct(reader, { Stop: uint });
    return { command: 'stop', stop: Stop };
  },
  query: (reader) => {
    const body = readStruct(reader, {
      FilterNodes: texts,
      FilterTags: textMap,
      RequestAck: flag,
      RelayFactor: uint,
      Timeout: uint,
      Name: text,
      Payload: bytes,
    });
    return {
      command: 'query',
      filterNodes: body.FilterNodes ?? [],
      filterTags: body.FilterTags ?? new Map(),
      requestAck: body.RequestAck ?? false,
      relayFactor: body.RelayFactor ?? 0,
      // Go sends durations in nanoseconds.
      timeoutMs: (body.Timeout ?? 0) / 1_000_000,
      name: body.Name ?? '',
      payload: body.Payload ?? new Uint8Array(0),
    };
  },
  respond: (reader) => {
    const { ID = 0, Payload = new Uint8Array(0) } = readStruct(reader, {
      ID: uint,
      Payload: bytes,
    });
    return { command: 'respond', id: ID, payload: Payload };
  },
  'install-key': (reader) => ({ command: 'install-key', key: readKey(reader) }),
  'use-key': (reader) => ({ command: 'use-key', key: readKey(reader) }),
  'remove-key': (reader) => ({ command: 'remove-key', key: readKey(reader) }),
  'list-keys': () => ({ command: 'list-keys' }),
  stats: () => ({ command: 'stats' }),
  'get-coordinate': (reader) => {
    const { Node = '' } = readStruct(reader, { Node: text });
    return { command: 'get-coordinate', node: Node };
  },
  leave: () => ({ command: 'leave' }),
} satisfies Record<RpcRequest['command'], (reader: MsgpackReader) => RpcRequest>;

function readKey(reader: MsgpackReader): string {
  return readStruct(reader, { Key: text }).Key ?? '';
}

function readStruct<Readers extends FieldReaders>(reader: MsgpackReader, readers: Readers) {
  return readFields(reader, readers, { count: counted(reader.map()), nameBytesMax: 128 });
}

function text(reader: MsgpackReader): string {
  return textOf(bytes(reader));
}

/** Returns a copy, because the input buffer is reused. */
function bytes(reader: MsgpackReader): Uint8Array {
  const raw = reader.raw();
  if (raw.length > rawBytesMax) throw new WireError('string-too-long');
  return raw.slice();
}

function texts(reader: MsgpackReader): string[] {
  const list: string[] = [];
  for (let left = counted(reader.array()); left > 0; left--) list.push(text(reader));
  return list;
}

function textMap(reader: MsgpackReader): Map<string, string> {
  const map = new Map<string, string>();
  for (let left = counted(reader.map()); left > 0; left--) {
    const key = text(reader);
    map.set(key, text(reader));
  }
  return map;
}

function counted(count: number): number {
  if (count > itemsMax) throw new WireError('too-many-items');
  return count;
}
