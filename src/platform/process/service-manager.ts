/**
 * Implements systemd's sd_notify(3), which other service managers also support: one datagram to the
 * Unix socket in `NOTIFY_SOCKET`. Node has no Unix datagram sockets, and by default systemd ignores
 * messages from child processes. So this calls the native socket functions, on Linux only.
 */
import { QuorateError } from '../../base/errors.ts';

const unixFamily = 1;
const datagramsClosedOnExec = 2 | 0o2000000;
/** `MSG_NOSIGNAL`: no SIGPIPE if there is no listener. */
const noSignal = 0x4000;

/**
 * Sends a message such as `READY=1`. Does nothing if no socket is configured.
 * @param socketPath a path, or `@` followed by an abstract socket name
 * @throws QuorateError `unreachable` if there is no listener, or the system lacks support
 */
export async function notifyServiceManager(
  text: string,
  socketPath = process.env.NOTIFY_SOCKET ?? '',
): Promise<void> {
  if (socketPath === '') return;
  if (process.platform !== 'linux' || !/^[/@]/.test(socketPath)) {
    throw new QuorateError('unreachable', `cannot connect to ${socketPath} on this platform`);
  }
  const { default: koffi } = await import('koffi').catch((cause: unknown) => {
    const message = 'this requires the optional package koffi, which is not installed';
    throw new QuorateError('unreachable', message, { cause });
  });
  const system = koffi.load(null);
  const socket = system.func('int socket(int family, int type, int protocol)');
  const close = system.func('int close(int file)');
  const send = system.func(
    'intptr_t sendto(int file, void *text, size_t length, int flags, void *address, uint32_t size)',
  );
  const file: number = socket(unixFamily, datagramsClosedOnExec, 0);
  const [bytes, address] = [Buffer.from(text), socketAddress(socketPath)];
  const sent = Number(send(file, bytes, bytes.length, noSignal, address, address.length));
  const errorNumber = koffi.errno();
  close(file);
  if (sent === bytes.length) return;
  throw new QuorateError(
    'unreachable',
    `sending to ${socketPath} failed with errno ${errorNumber}`,
  );
}

/** `struct sockaddr_un`: a path ends with a zero byte, and an abstract name starts with one. */
function socketAddress(socketPath: string): Buffer {
  const isName = socketPath.startsWith('@');
  const family = Buffer.alloc(2);
  new DataView(family.buffer, family.byteOffset).setUint16(0, unixFamily, isLittleEndian());
  const text = isName ? `\0${socketPath.slice(1)}` : `${socketPath}\0`;
  return Buffer.concat([family, Buffer.from(text)]);
}

function isLittleEndian(): boolean {
  return new Uint8Array(Uint16Array.of(1).buffer)[0] === 1;
}
