/** A cluster for console tests, with API access to verify the effects of UI actions. */
import { QuorateCluster } from '../etcd/quorate-process.ts';

type Answer = Readonly<Record<string, unknown>>;

export const base64 = (text: string): string => Buffer.from(text).toString('base64');

export class WatchedCluster {
  readonly processes: QuorateCluster;

  private constructor(processes: QuorateCluster) {
    this.processes = processes;
  }

  static async start(flags: readonly string[]): Promise<WatchedCluster> {
    const common = [
      // Otherwise membership changes are rejected until all members have been connected for five
      // seconds.
      '--strict-reconfig-check=false',
      // A stalled process must not cause an election, which would fail an action or move the leader.
      '--election-timeout=5000',
    ];
    return new WatchedCluster(await QuorateCluster.start(3, [...common, ...flags]));
  }

  /** The URL of a member's console. */
  page(view = '', member = 0): string {
    return `${this.processes.urls[member]}/ui/#/${view}`;
  }

  /** Calls etcd's API through the JSON gateway. */
  async ask(what: string, body: Answer = {}, token = ''): Promise<Answer> {
    const headers = token === '' ? {} : { authorization: token };
    const init = { method: 'POST', body: JSON.stringify(body), headers };
    const response = await fetch(`${this.processes.urls[0]}/v3/${what}`, init);
    return (await response.json()) as Answer;
  }

  async put(key: string, value: string, more: Answer = {}): Promise<void> {
    const answer = await this.ask('kv/put', { key: base64(key), value: base64(value), ...more });
    if (!('header' in answer)) throw new Error(`put: ${JSON.stringify(answer)}`);
  }

  /** Undefined if the key does not exist. */
  async get(key: string): Promise<string | undefined> {
    const { kvs } = (await this.ask('kv/range', { key: base64(key) })) as {
      kvs?: readonly { readonly value?: string }[];
    };
    return kvs?.[0] && Buffer.from(kvs[0].value ?? '', 'base64').toString();
  }
}
