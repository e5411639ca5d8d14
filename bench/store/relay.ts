/** Adds about a millisecond to each direction of a loopback connection, as between two zones. */
import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';

const host = '127.0.0.1';
const delayMs = 1;

export async function startRelay(ports: { from: number; to: number }): Promise<Server> {
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ host, port: ports.to, noDelay: true });
    pass(near, far);
    pass(far, near);
  });
  await once(server.listen(ports.from, host), 'listening');
  return server;
}

function pass(from: Socket, to: Socket): void {
  from.on('data', (bytes) => setTimeout(() => to.write(bytes), delayMs));
  // The other side sees a failure as a closed connection, and reconnects.
  from.on('error', () => to.destroy());
  from.on('close', () => setTimeout(() => to.end(), delayMs));
}
