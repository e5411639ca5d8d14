/**
 * Traps the sources of nondeterminism: real time, randomness, timers and I/O. While the trap is
 * set, using any of them throws, and the stack trace shows the line that bypassed the simulated
 * ports.
 */
import { AssertionError } from '../base/assert.ts';
import { runtimeErrorNames, trackedErrorConstructor } from './runtime-errors.ts';

/** Properties of one object that are trapped. */
interface Trapped {
  readonly of: string;
  readonly object: object;
  readonly names: readonly string[];
}

/** The trapped functions of each Node built-in module. */
const builtins: Readonly<Record<string, readonly string[]>> = {
  crypto: ['randomBytes', 'randomFillSync', 'randomFill', 'randomInt', 'randomUUID', 'scrypt'],
  fs: [
    ...['open', 'openSync', 'read', 'readSync', 'readFile', 'readFileSync', 'write', 'writeSync'],
    ...['writev', 'writevSync', 'writeFile', 'writeFileSync', 'fsync', 'fdatasync', 'fsyncSync'],
    ...['fdatasyncSync', 'rename', 'renameSync', 'unlink', 'unlinkSync', 'mkdir', 'mkdirSync'],
    ...['readdir', 'readdirSync', 'stat', 'statSync'],
  ],
  net: ['connect', 'createConnection', 'createServer'],
  tls: ['connect', 'createServer'],
  dgram: ['createSocket'],
  dns: ['lookup', 'resolve'],
  'fs/promises': ['open', 'readFile', 'writeFile', 'rename', 'unlink', 'mkdir', 'readdir', 'stat'],
  'timers/promises': ['setTimeout', 'setInterval', 'setImmediate'],
  timers: ['setTimeout', 'setInterval', 'setImmediate'],
  child_process: ['spawn', 'spawnSync', 'exec', 'execFile', 'fork'],
};

/** The nesting depth of traps. */
let depth = 0;
let restore: () => void = () => {};

/**
 * Makes real time, randomness and I/O throw. Returns a function that restores them; call it once.
 * Traps can be nested, and do not affect function references taken earlier.
 */
export function trapNondeterminism(): () => void {
  if (depth++ === 0) restore = setTrap();
  let released = false;
  return () => {
    if (released) return;
    released = true;
    if (--depth === 0) restore();
  };
}

function setTrap(): () => void {
  const undo: (() => void)[] = [];
  for (const { of, object, names } of trappedProperties()) {
    for (const name of names) {
      const before = Object.getOwnPropertyDescriptor(object, name);
      // An inherited method is shadowed by an own property, which is deleted afterwards.
      if (!(name in object) || before?.configurable === false) continue;
      const original: unknown = Reflect.get(object, name);
      const value = replacements[name]?.() ?? thrower(`${of}.${name}`, original);
      Object.defineProperty(object, name, {
        value,
        configurable: true,
        writable: true,
        enumerable: before?.enumerable ?? false,
      });
      undo.push(() => {
        if (before === undefined) Reflect.deleteProperty(object, name);
        else Object.defineProperty(object, name, before);
      });
    }
  }
  syncBuiltins();
  return () => {
    for (const step of undo) step();
    syncBuiltins();
  };
}

function trappedProperties(): Trapped[] {
  const trapped: Trapped[] = [
    {
      of: 'globalThis',
      object: globalThis,
      names: ['Date', 'setTimeout', 'setInterval', 'setImmediate', 'fetch', ...runtimeErrorNames],
    },
    { of: 'Math', object: Math, names: ['random'] },
    { of: 'performance', object: performance, names: ['now'] },
    { of: 'crypto', object: crypto, names: ['getRandomValues', 'randomUUID'] },
  ];
  if (typeof process === 'undefined') return trapped;
  trapped.push({ of: 'process', object: process, names: ['hrtime', 'uptime'] });
  for (const [name, names] of Object.entries(builtins)) {
    const object = process.getBuiltinModule(`node:${name}`);
    if (object !== undefined) trapped.push({ of: name, object, names });
  }
  return trapped;
}

/** Named imports of Node's built-in modules see the changes only after an explicit sync. */
function syncBuiltins(): void {
  if (typeof process === 'undefined') return;
  process.getBuiltinModule('node:module').syncBuiltinESMExports();
}

/** Allows date arithmetic, but not reading the current time. */
function trappedDate(): DateConstructor {
  return new Proxy(Date, {
    construct(target, input: [], newTarget) {
      if (input.length === 0) throwTrapped('new Date()');
      return Reflect.construct(target, input, newTarget);
    },
    apply: () => throwTrapped('Date()'),
    get(target, name) {
      if (name === 'now') return thrower('Date.now');
      return Reflect.get(target, name);
    },
  });
}

/** Replacements for globals that remain partly usable. */
const replacements: Readonly<Record<string, () => unknown>> = {
  Date: trappedDate,
  ...Object.fromEntries(
    runtimeErrorNames.map((name) => [name, () => trackedErrorConstructor(name)]),
  ),
};

/** A function that throws. So do its copies of the original's methods (`hrtime.bigint`). */
function thrower(what: string, original?: unknown): () => never {
  const trapped = (): never => throwTrapped(what);
  if (typeof original !== 'function') return trapped;
  for (const [name, value] of Object.entries(original)) {
    if (typeof value === 'function') Reflect.set(trapped, name, thrower(`${what}.${name}`));
  }
  return trapped;
}

function throwTrapped(what: string): never {
  const instead = /random|uuid/i.test(what)
    ? 'random'
    : /date|now|hrtime/i.test(what)
      ? 'time'
      : '';
  const hint = instead === '' ? '' : `\`${instead}\` from the context in a command, and otherwise `;
  throw new AssertionError(`${what} was used within a simulation: use ${hint}the ports`);
}
