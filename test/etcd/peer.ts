/** A gRPC connection to a server, with this project's client. */
import { GrpcClient } from '../../src/grpc/client.ts';
import { NodeHttp } from '../../src/platform/http/node-http.ts';
import { NodeClock } from '../../src/platform/node-clock.ts';
import { NodeCompression } from '../../src/platform/node-compression.ts';
import type { HttpConnection } from '../../src/ports/http.ts';
import { settled } from '../../src/ports/settled.ts';

/** A connection to one of the servers under test. */
export class Peer {
  readonly #connection: HttpConnection;
  readonly client: GrpcClient;

  private constructor(connection: HttpConnection) {
    this.#connection = connection;
    const options = { clock: new NodeClock(), compression: new NodeCompression() };
    this.client = new GrpcClient(connection, options);
  }

  static async connect(port: number): Promise<Peer> {
    const options = { address: { host: '127.0.0.1', port }, timeoutMs: 5_000 };
    return new Peer(await settled((answer) => new NodeHttp().connect(options, () => {}, answer)));
  }

  close(): void {
    this.#connection.destroy();
  }
}
