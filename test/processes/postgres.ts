/** A Postgres server of Debian's package, in a temporary directory. It listens only on a Unix socket there. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, globSync, mkdtempSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { until } from './waiting.ts';

const binary = globSync('/usr/lib/postgresql/*/bin/postgres').at(-1);
export const hasPostgres = binary !== undefined;

/** Postgres refuses to run as root. */
const nobody = process.getuid?.() === 0 ? { uid: 65_534, gid: 65_534 } : undefined;

export class Postgres {
  /** Not in the runner's temporary directory, which that user may be unable to enter. */
  readonly #folder = mkdtempSync('/tmp/quorate-postgres-');
  readonly #options = { ...nobody, cwd: this.#folder, env: { LC_ALL: 'C' } };
  #stop: (() => Promise<unknown>) | undefined;

  async start(): Promise<void> {
    if (nobody !== undefined) chownSync(this.#folder, nobody.uid, nobody.gid);
    this.#run('initdb', '-D', 'data', '-U', 'test', '-A', 'trust', '-E', 'UTF8', '--no-sync');
    const args = ['-D', 'data', '-h', '', '-k', this.#folder, '-F'];
    const server = spawn(binary!, args, { ...this.#options, stdio: ['ignore', 'ignore', 'pipe'] });
    const exited = once(server, 'exit');
    this.#stop = () => {
      server.kill('SIGQUIT');
      return exited;
    };
    let log = '';
    server.stderr.on('data', (text) => {
      log += text;
    });
    await until('Postgres to start', () => {
      if (server.exitCode !== null) throw new Error(`Postgres has ended:\n${log}`);
      return log.includes('ready to accept connections');
    });
  }

  /** Creates a database, and returns its URL. */
  create(database: string): string {
    this.query('postgres', `CREATE DATABASE ${database}`);
    return `postgresql://test@/${database}?host=${this.#folder}&port=5432`;
  }

  /** Returns a line for each row. */
  query(database: string, sql: string): string[] {
    const output = this.#run('psql', '-XAt', '-h', this.#folder, '-U', 'test', '-c', sql, database);
    return output.split('\n').slice(0, -1);
  }

  async stop(): Promise<void> {
    await this.#stop?.();
    rmSync(this.#folder, { recursive: true, force: true });
  }

  #run(program: string, ...args: string[]): string {
    return execFileSync(join(dirname(binary!), program), args, {
      ...this.#options,
      encoding: 'utf8',
    });
  }
}
