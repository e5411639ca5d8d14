/** The random functions of Web Crypto and `node:crypto`, from a virtual process's seed. */
import { real, type Virtual, type VirtualProcess } from './virtual-process.ts';

type Bytes = ArrayBufferView | ArrayBuffer;

function fill<Given extends Bytes>(
  { random }: VirtualProcess,
  given: Given,
  offset = 0,
  size?: number,
) {
  const view: ArrayBufferView = ArrayBuffer.isView(given) ? given : new Uint8Array(given);
  // The offset and size count elements.
  const width = Number(Reflect.get(view, 'BYTES_PER_ELEMENT') ?? 1);
  const length = size === undefined ? view.byteLength - offset * width : size * width;
  if (offset < 0 || length < 0 || offset * width + length > view.byteLength) return real;
  const bytes = new Uint8Array(view.buffer, view.byteOffset + offset * width, length);
  for (let at = 0; at < bytes.length; at++) bytes[at] = random.uint32();
  return given;
}

function fromPattern({ random }: VirtualProcess, pattern: string): string {
  return pattern.replaceAll(/[xy]/g, (digit) =>
    (digit === 'x' ? random.below(16) : 8 + random.below(4)).toString(16),
  );
}

const randomUUID = (owner: VirtualProcess) =>
  fromPattern(owner, 'xxxxxxxx-xxxx-4xxx-yxxx-xxxxxxxxxxxx');

function randomUUIDv7(owner: VirtualProcess): string {
  const time = Math.floor(owner.clock.wallMs()).toString(16).padStart(12, '0');
  return fromPattern(owner, `${time.slice(0, 8)}-${time.slice(8)}-7xxx-yxxx-xxxxxxxxxxxx`);
}

function randomInt({ random }: VirtualProcess, ...args: unknown[]) {
  const [min, max] = (args.length === 1 ? [0, ...args] : args) as [number, number];
  const isPlain = args.length <= 2 && [min, max].every(Number.isSafeInteger) && min < max;
  return isPlain ? min + Math.floor(random.fraction() * (max - min)) : real;
}

/** Lets a function also take a callback, as its last argument. */
function withCallback(virtual: Virtual): Virtual {
  return (owner, ...args) => {
    const callback: unknown = args.at(-1);
    if (typeof callback !== 'function') return virtual(owner, ...args);
    const result = virtual(owner, ...args.slice(0, -1));
    return result === real ? real : void owner.setTimer(0, () => callback(null, result));
  };
}

export const webRandom: Record<string, Virtual> = {
  randomUUID,
  getRandomValues: (owner, view: ArrayBufferView) => fill(owner, view),
};

export const nodeRandom: Record<string, Virtual> = {
  randomUUID,
  randomUUIDv7,
  randomInt: withCallback(randomInt),
  randomBytes: withCallback((owner, size: number) => fill(owner, Buffer.alloc(size))),
  randomFill: withCallback(fill),
  randomFillSync: fill,
};
