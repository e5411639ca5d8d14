/** How the RPC server closes its connections, with fake streams and a clock that the test fires. */
import { expect, test, vi } from 'vitest';
import type { ListenerEvents, Stream, StreamEvents, Streams } from '../../ports/streams.ts';
import { MsgpackWriter } from '../../swim/wire/msgpack-writer.ts';
import { type RpcServerOptions, serveRpc } from './server.ts';

function handshakeAndLeave(): Uint8Array {
  const writer = new MsgpackWriter();
  writer.map(2).string('Command').string('handshake').string('Seq').uint(1);
  writer.map(1).string('Version').uint(1);
  writer.map(2).string('Command').string('leave').string('Seq').uint(2);
  return writer.finish();
}

test('closing ends idle connections, but lets the client that requested leave disconnect first', async () => {
  const timers: (() => void)[] = [];
  const leave = vi.fn(async () => {});
  let listener!: ListenerEvents;
  const listen: Streams['listen'] = ({ address }, events, answer) => {
    listener = events;
    answer({ address, close: (done: (error: null) => void) => done(null) } as never);
  };
  const after = (_: number, callback: () => void) => {
    timers.push(callback);
    return () => {};
  };
  const options = { agent: { leave }, streams: { listen }, clock: { after } };
  const server = await serveRpc(options as unknown as RpcServerOptions);
  const connect = () => {
    const stream = {
      events: undefined as unknown as StreamEvents,
      subscribe(events: StreamEvents) {
        stream.events = events;
      },
      write: () => true,
      end: vi.fn(() => stream.events.closed(null)),
      destroy: vi.fn(() => stream.events.closed(null)),
    };
    listener.accepted(stream as unknown as Stream);
    return stream;
  };
  const [idle, leaving] = [connect(), connect()];
  leaving.events.received(handshakeAndLeave());
  await vi.waitUntil(() => leave.mock.calls.length === 1);

  const closed = server.close();
  expect(idle.end).toHaveBeenCalledOnce();
  expect(leaving.end).not.toHaveBeenCalled();
  for (const fire of timers) fire();
  expect(leaving.destroy).toHaveBeenCalledOnce();
  await closed;
});
