/** Writes and reads a server's keys through its JSON gateway. */
import type { QuorateProcess } from '../etcd/quorate-process.ts';

export const base64 = (text: string): string => Buffer.from(text).toString('base64');

export async function ask(member: QuorateProcess, path: string, body: unknown): Promise<unknown> {
  const init = { method: 'POST', body: JSON.stringify(body) };
  const answer = await fetch(`http://${member.endpoint}/v3/${path}`, init);
  if (!answer.ok) throw new Error(`${path}: ${await answer.text()}`);
  return answer.json();
}

/** Writes enough data that most of it is flushed to the store. */
export async function fill(member: QuorateProcess): Promise<void> {
  for (let part = 0; part < 40; part++) {
    const success = Array.from({ length: 100 }, (_, at) => {
      const key = base64(`key ${part * 100 + at}`);
      return { requestPut: { key, value: base64(`value ${at} ${'x'.repeat(400)}`) } };
    });
    await ask(member, 'kv/txn', { success });
  }
}

export async function keysOf(member: QuorateProcess): Promise<string> {
  const all = { key: base64('\0'), range_end: base64('\0') };
  const { kvs } = (await ask(member, 'kv/range', all)) as { readonly kvs: unknown };
  return JSON.stringify(kvs);
}
