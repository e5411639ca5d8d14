/** A project folder with this checkout installed, in which commands run as an operator types them. */
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { onTestFinished } from 'vitest';
import { v8Flags } from '../processes/v8-flags.ts';

const root = path.resolve(import.meta.dirname, '../..');

export interface Outcome {
  readonly code: unknown;
  /** The standard output, then the standard error. */
  readonly text: string;
}

export class Shell {
  readonly folder = mkdtempSync(path.join(tmpdir(), 'quorate-shell-'));

  constructor() {
    onTestFinished(() => rmSync(this.folder, { recursive: true, force: true }));
    const command = [process.execPath, ...v8Flags, path.join(root, 'dist/cli/main.js')];
    this.write('node_modules/.bin/quorate', `#!/bin/sh\nexec '${command.join("' '")}' "$@"\n`);
    symlinkSync(root, this.path('node_modules/quorate'));
  }

  path(name: string): string {
    return path.join(this.folder, name);
  }

  write(name: string, text: string): void {
    mkdirSync(path.dirname(this.path(name)), { recursive: true });
    writeFileSync(this.path(name), text, { mode: 0o700 });
  }

  /** The command sees only the given variables, and so no real credentials. */
  run(command: string, variables: Readonly<Record<string, string>> = {}): Promise<Outcome> {
    const PATH = `${this.path('node_modules/.bin')}:${process.env.PATH}`;
    const env = { PATH, HOME: this.folder, AWS_EC2_METADATA_DISABLED: 'true', ...variables };
    return new Promise((resolve) =>
      execFile('sh', ['-c', command], { cwd: this.folder, env }, (error, out, err) =>
        resolve({ code: error?.code ?? 0, text: out + err }),
      ),
    );
  }
}
