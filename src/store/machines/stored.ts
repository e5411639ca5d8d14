/** Reads machines without their definitions, for the console and `quorate status`. */
import { joinBytes } from '../../base/join-bytes.ts';
import { latin1 } from '../../base/latin1.ts';
import type { Key } from '../../machine/key.ts';
import { keyFromBytes } from '../../machine/key-bytes.ts';
import type { Part } from '../../machine/parts.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import type { RangeRequest } from '../../mvcc/request.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import { nameOfWire, wireName } from '../backends/key-layout.ts';
import { Pager } from '../keys/pager.ts';
import type { Core } from '../runtime/core.ts';
import { headAt } from './head.ts';
import { folders, generationPrefix, machinesPrefix, prefixOf, rangeOf } from './layout.ts';

export interface StoredMachine {
  readonly name: string;
  /** The revision of its latest commit. */
  readonly revision: number;
  readonly entries: number;
  /** The approximate size of the entries' keys and values. */
  readonly bytes: number;
  readonly fields: readonly StoredField[];
}

export interface StoredField {
  readonly name: string;
  readonly kind: Part<unknown>['kind'];
  readonly size: number;
}

export interface StoredEntries {
  readonly entries: readonly { readonly key: Key; readonly encoded: Uint8Array }[];
  /** Where the next page starts; undefined after the last. */
  readonly next: Uint8Array | undefined;
}

/** Each takes a few requests. */
export const listedMachinesMax = 100;

/** The first machines that have been written, by name. */
export async function storedMachines(
  core: Core,
  { after, limit = listedMachinesMax }: { after?: string | undefined; limit?: number } = {},
): Promise<StoredMachine[]> {
  const machines: StoredMachine[] = [];
  for await (const name of machineNames(core, after)) {
    const machine = await describe(core, `${machinesPrefix}${name}/`);
    if (machine !== undefined && machines.push({ name: nameOfWire(name), ...machine }) >= limit)
      break;
  }
  return machines;
}

/** The names on the wire. Each takes one request. */
export async function* machineNames(core: Core, after?: string): AsyncGenerator<string, void> {
  const { key, rangeEnd: end } = rangeOf(machinesPrefix);
  for (let from = after === undefined ? key : rangeOf(prefixOf(after)).rangeEnd; ;) {
    const request = rangeRequest(from, { end, limit: 1, keysOnly: true });
    const [kv] = (await core.client.range(request)).kvs;
    if (kv === undefined) return;
    const name = latin1(kv.key, key.length).split('/')[0]!;
    yield name;
    from = rangeOf(`${machinesPrefix}${name}/`).rangeEnd;
  }
}

/** @param from the `next` of the previous page */
export async function storedEntries(
  core: Core,
  { machine, field }: { readonly machine: string; readonly field: string },
  { from, limit }: { readonly from: Uint8Array; readonly limit: number },
): Promise<StoredEntries> {
  const prefix = prefixOf(machine);
  const head = await headAt(core, prefix, { revision: 0 });
  if (head === undefined) return { entries: [], next: undefined };
  const data = generationPrefix(prefix, head.generation);
  const { key, rangeEnd: end } = rangeOf(`${data}${folders.entry}${wireName(field)}/`);
  const { kvs, more } = await new Pager(limit).read(limit, (pageLimit) =>
    core.client.page(rangeRequest(joinBytes([key, from]), { end, limit: pageLimit })),
  );
  return {
    entries: kvs.map((kv) => ({ key: keyFromBytes(kv.key, key.length), encoded: kv.value })),
    next: more ? joinBytes([kvs.at(-1)!.key.subarray(key.length), Uint8Array.of(0)]) : undefined,
  };
}

async function describe(
  core: Core,
  prefix: ByteString,
): Promise<Omit<StoredMachine, 'name'> | undefined> {
  const head = await headAt(core, prefix, { revision: 0 });
  if (head === undefined) return undefined;
  const data = generationPrefix(prefix, head.generation);
  const markers = data + folders.marker;
  const fields = await Promise.all(
    (await readFolder(core, markers)).kvs.map(async ({ key, value }): Promise<StoredField> => {
      const name = latin1(key, markers.length);
      const { count } = await readFolder(core, `${data}${folders.entry}${name}/`, {
        countOnly: true,
      });
      return { name: nameOfWire(name), kind: latin1(value) as StoredField['kind'], size: count };
    }),
  );
  const { revision, bytes } = head;
  return { revision, entries: fields.reduce((sum, { size }) => sum + size, 0), bytes, fields };
}

function readFolder({ client }: Core, folder: ByteString, options: Partial<RangeRequest> = {}) {
  const { key, rangeEnd: end } = rangeOf(folder);
  return client.range(rangeRequest(key, { end, ...options }));
}
