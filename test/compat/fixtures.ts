/** Unpacks the fixtures in `written/` into a folder that is removed after the test. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { onTestFinished } from 'vitest';
import { recordKey } from '../../src/cluster/record/record.ts';
import { openBucket } from '../../src/platform/bucket/open-bucket.ts';
import { freePorts } from '../processes/ports.ts';
import { unpack } from './packed.mjs';
import { releases } from './released.ts';

export interface Facts {
  /** The embedded groups by name, as the release left them. */
  readonly embedded: {
    readonly groups: Readonly<Record<string, { readonly id: number; readonly hash?: number }>>;
  };
  readonly server: {
    readonly clusterId: string;
    readonly memberId: string;
    readonly revision: string;
    readonly hash: number;
  };
}

export interface Fixture {
  readonly release: string;
  /** 8 for release 0.8. */
  readonly minor: number;
  readonly facts: Facts;
  /** A temporary copy of what the release wrote under that name. `stores` exists from 0.2 on, and `cluster` from 0.4. */
  unpacked(name: 'embedded' | 'backups' | 'server' | 'gossip' | 'cluster' | 'stores'): string;
}

export const fixtures = ['0.1', ...releases.slice(1)].map((release, at): Fixture => {
  const written = path.join(import.meta.dirname, 'written', release);
  return {
    release,
    minor: at + 1,
    facts: JSON.parse(readFileSync(path.join(written, 'facts.json'), 'utf8')) as Facts,
    unpacked(name) {
      const folder = mkdtempSync(path.join(tmpdir(), 'quorate-compat-'));
      onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
      unpack(path.join(written, `${name}.packed`), folder);
      return folder;
    },
  };
});

/** The recorded port may belong to another program by now. */
export async function readdress(folder: string): Promise<void> {
  const { bucket } = await openBucket(path.join(folder, 'bucket'));
  const { bytes, version } = (await bucket.get(recordKey))!;
  const [port] = await freePorts(1);
  const text = Buffer.from(bytes)
    .toString()
    .replace(/127\.0\.0\.1:\d+/g, `127.0.0.1:${port}`);
  await bucket.swap(recordKey, Buffer.from(text), version);
}
