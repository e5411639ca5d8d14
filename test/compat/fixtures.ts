/** Unpacks the fixtures in `written/` into a folder that is removed after the test. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { onTestFinished } from 'vitest';
import { unpack } from './packed.mjs';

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
  readonly facts: Facts;
  /** A temporary copy of what the release wrote under that name. `cluster` exists from 0.4 on. */
  unpacked(name: 'embedded' | 'backups' | 'server' | 'gossip' | 'cluster'): string;
}

export const fixtures = [
  '0.1',
  '350120c',
  'e5ad7aa',
  'a8fd7da8',
  'b235f3d3',
  'c5ea54b4',
  '01d60b18',
  '5f9d711c',
].map((release): Fixture => {
  const written = path.join(import.meta.dirname, 'written', release);
  return {
    release,
    facts: JSON.parse(readFileSync(path.join(written, 'facts.json'), 'utf8')) as Facts,
    unpacked(name) {
      const folder = mkdtempSync(path.join(tmpdir(), 'quorate-compat-'));
      onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
      unpack(path.join(written, `${name}.packed`), folder);
      return folder;
    },
  };
});
