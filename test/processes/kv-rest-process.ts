/** Runs a member of the built systems/kv-rest in its own process. */
import { Program } from './program.ts';

const script = 'dist/systems/kv-rest/main.js';

export interface Answer {
  readonly status: number;
  readonly text: string;
}

/** A member as `GET /mgmt/nodes` reports it. */
export interface Node {
  readonly ID: string;
  readonly Address: string;
  readonly API: string;
  readonly Role: string;
  readonly Leader: boolean;
}

/** Sends a request as curl would, and returns the response. */
export async function request(url: string, method = 'GET', body?: unknown): Promise<Answer> {
  const headers = {
    // curl's default content type, which is not JSON.
    'content-type': 'application/x-www-form-urlencoded',
    // Do not reuse connections: after a stall, the server may close an idle one as it is reused.
    connection: 'close',
  };
  const text = typeof body === 'string' ? body : JSON.stringify(body);
  const init = { method, headers, signal: AbortSignal.timeout(8000) };
  const response = await fetch(url, body === undefined ? init : { ...init, body: text });
  return { status: response.status, text: await response.text() };
}

export class KvRestProcess extends Program {
  readonly url: string;

  constructor(api: string, args: readonly string[]) {
    super(`http://${api}`, script, args);
    this.url = `http://${api}`;
  }

  request(pathName: string, method = 'GET', body?: unknown): Promise<Answer> {
    return request(this.url + pathName, method, body);
  }

  put(key: string, value: string): Promise<Answer> {
    return this.request('/', 'PUT', { Key: key, Value: value });
  }

  async get(key: string): Promise<string> {
    return (await this.request(`/${key}`)).text;
  }

  async nodes(): Promise<Node[]> {
    return JSON.parse((await this.request('/mgmt/nodes')).text) as Node[];
  }
}
