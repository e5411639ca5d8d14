/** A fake service manager that listens on the `NOTIFY_SOCKET` socket. Linux only. */
import koffi from 'koffi';

const unixFamily = 1;
const datagrams = 2;
const withoutWaiting = 0x40;

export class NotifySocket {
  readonly name: string;
  readonly #file: number;
  readonly #told: string[] = [];

  /** @param name an abstract socket name, as `@…` */
  constructor(name: string) {
    this.name = name;
    const address = Buffer.concat([Uint8Array.of(unixFamily, 0, 0), Buffer.from(name.slice(1))]);
    const socket = system.func('int socket(int family, int type, int protocol)');
    const bind = system.func('int bind(int file, void *address, uint32_t size)');
    this.#file = socket(unixFamily, datagrams, 0);
    if (bind(this.#file, address, address.length) !== 0) throw new Error(`cannot bind ${name}`);
  }

  /** All notifications received so far. */
  get told(): readonly string[] {
    const bytes = Buffer.alloc(4096);
    for (;;) {
      const length = Number(receive(this.#file, bytes, bytes.length, withoutWaiting));
      if (length < 0) return this.#told;
      this.#told.push(bytes.toString('utf8', 0, length));
    }
  }

  close(): void {
    system.func('int close(int file)')(this.#file);
  }
}

const system = koffi.load(null);
const receive = system.func('intptr_t recv(int file, void *bytes, size_t size, int flags)');
