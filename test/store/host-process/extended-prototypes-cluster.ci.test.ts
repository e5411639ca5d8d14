/**
 * Runs the common store suite on three members, one of them in a process whose built-in prototypes
 * are extended.
 */

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { beforeEach, expect } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import { temporaryDirectory } from '../../../src/platform/files/temporary-directory.ts';
import { silentLogger } from '../../../src/ports/logger.ts';
import { openStore } from '../../../src/store.ts';
import { freePorts } from '../../processes/ports.ts';
import { patientStore, until } from '../../processes/waiting.ts';
import { optionalFields } from '../support/optional-fields.ts';
import { stateDigest } from '../support/state-digest.mjs';
import type { Instances } from '../support/suites/instances.ts';
import { storeSuite } from '../support/suites/store-suite.ts';

function startExtended(options: object, names: readonly string[]) {
  const args = [options, names].map((value) => JSON.stringify(value));
  const script = new URL('../support/programs/extended-member.mjs', import.meta.url);
  const child = fork(script, args, { execArgv: [], stdio: ['ignore', 'ignore', 'pipe', 'ipc'] });
  let errors = '';
  child.stderr!.on('data', (bytes) => (errors += bytes));
  const closed = once(child, 'close');
  const answer = () =>
    Promise.race([
      once(child, 'message').then(([message]) => message),
      closed.then(() => Promise.reject(new Error(`the extended member ended: ${errors}`))),
    ]);
  return {
    opened: answer(),
    errors: () => errors,
    digest() {
      child.send('digest', () => {});
      return answer();
    },
    async stop() {
      child.kill('SIGKILL');
      await closed;
    },
  };
}

let lead: () => Promise<void>;

async function instancesLedByExtended(names: readonly string[]): Promise<Instances> {
  const directory = await temporaryDirectory();
  const ports = await freePorts(3);
  const peers = ['a', 'b', 'extended'].map((name, at) => ({
    name,
    address: `127.0.0.1:${ports[at]}`,
  }));
  const optionsOf = (name: string) => ({ name, dataDir: join(directory.path, name), peers });
  const open = (name: string) =>
    openStore({ ...optionsOf(name), ...patientStore, logger: silentLogger });
  const extended = startExtended(optionsOf('extended'), names);
  const [a, b] = await Promise.all([open('a'), open('b'), extended.opened]);
  const leader = (await a.members()).find(({ name }) => name === 'extended')!;
  // On a busy machine a transfer can time out and an election can undo it, so repeat it as needed.
  lead = () =>
    until('the extended member to lead', async () => {
      try {
        await a.served!.kv.moveLeader(BigInt(`0x${leader.id}`), { passOn: true });
        return (await a.members()).some((each) => each.leader && each.id === leader.id);
      } catch (error) {
        if (error instanceof QuorateError && error.retryable) return false;
        throw error;
      }
    });
  return {
    stores: [a, b],
    pass: (durationMs) => new Promise((resolve) => setTimeout(resolve, durationMs)),
    close: async () => {
      try {
        await lead();
        await until('equal data', async () => (await extended.digest()) === stateDigest(a));
        expect(extended.errors()).toBe('');
      } finally {
        await Promise.all([a.close(), b.close()]);
        await extended.stop();
        await directory.remove();
      }
    },
  };
}

const fieldNames = [
  ...optionalFields(['primitives', 'mvcc', 'storage', 'kv', 'engine', 'raft']),
  ...['code', 'value', 'id', 'type', 'key'],
  // With `Object.prototype.signal` set, Node itself throws for each new connection.
].filter((name) => name !== 'signal');

beforeEach(() => lead());
storeSuite('led by a member with extended prototypes', () => instancesLedByExtended(fieldNames), {
  opensTwice: false,
});
