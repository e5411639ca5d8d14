/** Start arguments and usage hints for the three-member example systems. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { builtPath, programs } from '../programs.mjs';
import { shell } from './shell.mjs';

const names = ['a', 'b', 'c'];

/** @type {import('./trio.mjs').System} */
export const counters = {
  name: 'counters',
  readyText: ' serves ',
  args: ({ index, data, ports }) => {
    const peers = names.map((name, i) => `${name}=127.0.0.1:${ports[i]?.raft}`).join(',');
    const flags = ['--name', names[index] ?? '', '--peers', peers, '--data', data];
    return [builtPath(programs.counters), ...flags, '--port', `${ports[index]?.api}`];
  },
  explain: ([first, second, third]) => `
Write to one member, increment on another, read from the third:
  ${shell.send(`http://127.0.0.1:${first?.api}/put`, '{"key":1,"value":2}')}
  ${shell.send(`http://127.0.0.1:${second?.api}/inc`, '{"key":1,"value":5}')}
  ${shell.send(`http://127.0.0.1:${third?.api}/get`, '{"key":1}')}`,
};

/** @type {import('./trio.mjs').System} */
export const raftKv = {
  name: 'raft-kv',
  readyText: 'service ready',
  args: ({ index, data, ports }) => {
    const nodes = ports.map(({ raft }, i) => ({
      ID: `node${i + 1}`,
      Endpoint: `localhost:${raft}`,
    }));
    const config = join(data, 'config.json');
    writeFileSync(config, `${JSON.stringify({ ID: `node${index + 1}`, Nodes: nodes })}\n`);
    return [builtPath(programs.raftKv), '--config', config, '--data', join(data, 'state')];
  },
  explain: ([first, second, third]) => `
Put through one, get through another, watch the third (needs a POSIX shell and nc):
  echo '{"id":1,"method":"KV.Put","params":{"key":"a","value":"b"}}' | nc -q 1 localhost ${first?.raft}
  echo '{"id":2,"method":"KV.Get","params":{"key":"a"}}' | nc -q 1 localhost ${second?.raft}
  (echo '{"id":3,"method":"Raft.Events"}'; cat) | nc localhost ${third?.raft}`,
};
