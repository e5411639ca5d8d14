/**
 * A member in a process with extended built-in prototypes. Arguments: its options and further names for
 * `Object.prototype`, both as JSON. Its logger checks that the host's code always sees the additions.
 */
import { stateDigest } from '../state-digest.mjs';

const [options, names] = process.argv.slice(2).map((argument) => JSON.parse(argument));

for (const { prototype } of [Object, Array, String, Function, Number]) {
  Object.assign(prototype, { junk: { from: 'the host' }, junkMethod: () => 'junk' });
}
for (const { prototype } of [Object, Array, BigInt, Date])
  Object.assign(prototype, { toJSON: () => 'junk' });
Object.defineProperty(Object.prototype, 'should', {
  get() {
    return { actual: this };
  },
  set() {},
  configurable: true,
});

const { openStore } = await import('quorate/store');

/** @type {(isError: boolean) => (facts: { err?: unknown }, message: string) => void} */
const log = (isError) => (facts, message) => {
  if (Reflect.get({}, 'junk') === undefined) console.error('the logger missed an addition');
  if (isError) console.error(message, Object.hasOwn(facts, 'err') ? facts.err : '');
};
/** @type {import('../../../../src/ports/logger.ts').Logger} */
const logger = {
  child: () => logger,
  debug: log(false),
  info: log(false),
  warn: log(false),
  error: log(true),
};

const store = await openStore({ ...options, logger });
// Add these properties last, because some of them break Node's module loader.
for (const name of names) Reflect.set(Object.prototype, name, 7);
process.on('message', () => process.send?.(stateDigest(store)));
process.on('disconnect', () => process.exit());
process.send?.('opened');
