/**
 * Runs `etcdctl check perf`, which applies load for a minute and checks throughput, the slowest
 * request and the latency's standard deviation. Results depend on the machine, so run it on an idle
 * one. The numbers are printed.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { hasEtcd } from './etcd-process.ts';
import { Etcdctl } from './etcdctl.ts';
import { QuorateCluster } from './quorate-process.ts';

let cluster: QuorateCluster | undefined;
beforeAll(async () => {
  if (hasEtcd()) cluster = await QuorateCluster.start(3);
}, 60_000);
afterAll(() => cluster?.stop());

test.for(['s', 'm'])(
  'passes `etcdctl check perf` with load %s',
  { timeout: 180_000 },
  async (load, context) => {
    context.skip(cluster === undefined, 'needs the Debian packages etcd-server and etcd-client');
    const ctl = new Etcdctl(cluster!.endpoints);
    const { code, out, err } = await ctl.try(['check', 'perf', `--load=${load}`]);
    // A progress bar precedes the result on the same line.
    const found = `${out}${err}`.match(/(?:PASS|FAIL): [^\r\n]*/g);
    console.log(`check perf --load=${load}\n${found?.join('\n') ?? `${out}${err}`.slice(-500)}`);
    expect({ code, failed: found?.filter((line) => line.startsWith('FAIL')) }).toEqual({
      code: 0,
      failed: [],
    });
    expect(found!.length).toBeGreaterThan(2);
  },
);
