/** A WebSocket client for the examples' echo route. */
import { once } from 'node:events';
import { WebSocket } from 'ws';

export async function echoOf(url: string, message: string): Promise<string> {
  const socket = new WebSocket(url);
  try {
    await once(socket, 'open');
    socket.send(message);
    return String((await once(socket, 'message'))[0]);
  } finally {
    socket.terminate();
  }
}
