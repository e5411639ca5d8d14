/**
 * Every public call rejects an unknown option, also in a nested object, and a value of the wrong type.
 * The calls and their options come from the public types, so a new one is tested as soon as it exists.
 */
import path from 'node:path';
import type { Type } from 'typescript/sync';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../src/client.ts';
import { openGossip } from '../../src/gossip.ts';
import { machine, openMember } from '../../src/index.ts';
import { QuorateModule } from '../../src/nestjs.ts';
import { temporaryDirectory } from '../../src/platform/files/temporary-directory.ts';
import { Listening, openServer, readServerSettings } from '../../src/server.ts';
import { World } from '../../src/sim.ts';
import { connectOperator, json, memoryStore } from '../../src/store.ts';
import { freePorts } from '../processes/ports.ts';
import { constituents, TypeGraph } from './type-graph.mjs';

const graph = new TypeGraph(path.resolve(import.meta.dirname, '../..'));
const directory = await temporaryDirectory();
const logger = { warn() {} } as never;
const counting = machine({ state: {}, commands: { run() {} }, queries: { read: () => 1 } });
const store = memoryStore();
const member = await openMember({ name: 'a', dataDir: path.join(directory.path, 'a'), logger });
const group = await member.group('g', counting);
const endpoints = [`127.0.0.1:${member.address.port}`];
const client = connect({ endpoints, machines: { g: counting }, logger });
const operator = connectOperator({ client: connect({ endpoints, logger }), logger });
const gossip = await openGossip({ name: 'a', bind: '127.0.0.1:0', logger });
const [clientUrl, peerUrl] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
const settings = await readServerSettings([
  `--data-dir=${path.join(directory.path, 'server')}`,
  ...[`--listen-client-urls=${clientUrl}`, `--advertise-client-urls=${clientUrl}`],
  ...[`--listen-peer-urls=${peerUrl}`, `--initial-advertise-peer-urls=${peerUrl}`],
]);
const server = await openServer(settings, { logger });
const world = new World({ seed: 1 });

afterAll(async () => {
  graph.close();
  await Promise.all([client, operator, gossip, server, store].map((each) => each.close()));
  await member.close();
  await directory.remove();
});

type Use = (handle: never) => unknown;
const the = (handle: unknown) => (use: Use) => use(handle as never);

/** A wrong call fails a workflow's run instead of rejecting. */
const inRun = (pick: (run: { writes: unknown }) => unknown) => async (use: Use) => {
  const own = memoryStore();
  onTestFinished(() => own.close());
  const flow = own.workflow('w', json(), { attempts: 1 });
  const id = await flow.push(1);
  void flow.work((_, run) => use(pick(run) as never));
  await own.advance(100);
  const { code, error: message } = (await flow.get(id))!;
  if (message !== undefined) throw { code, message };
};

/** How to get a value of each exported type whose methods take options. */
const handles: Record<string, (use: Use) => unknown> = {
  Member: the(member),
  Group: the(group),
  TypedGroup: the(group),
  Leading: (use) => group.lead((leading) => use(leading as never)),
  TypedLeading: (use) => group.lead((leading) => use(leading as never)),
  Client: the(client),
  ConnectedClient: the(client),
  ClientGroup: the(client.group('g')),
  TypedClientGroup: the(client.g),
  Operator: the(operator),
  Operation: the(operator),
  Kv: the(server.kv),
  Gossip: the(gossip),
  Members: the(gossip.members),
  SharedMap: the(gossip.map('m')),
  SharedValue: the(gossip.value('v')),
  SimNetwork: the(world.network),
  SimNode: the(world.node('a')),
  World: the(world),
  QuorateModule: the(QuorateModule),
  Store: the(operator.store),
  MemoryStore: the(store),
  Keyspace: the(store.keyspace('k/', json())),
  Transaction: (use) => store.transaction((txn) => use(txn as never)),
  Listening: the(Listening),
  Setting: the(await store.setting('s', json(), { initial: 1 })),
  Counter: the(store.counter('c')),
  Limiter: the(store.limiter('l', { points: 1, perMs: 1_000 })),
  Cache: the(store.cache('c', json(), { ttlMs: 1_000, staleMs: 0 })),
  SharedCache: the(store.sharedCache('c')),
  Channel: the(store.channel('c')),
  Topic: the(store.topic('t')),
  Queue: the(store.queue('q')),
  Tenant: the(store.queue('q').tenant('t')),
  Outbox: the(store.outbox('o', { read: () => [], remove() {} })),
  Workflow: the(store.workflow('w')),
  Schedules: the(store.queue('q').schedules),
  ItemRun: inRun((run) => run),
  WorkflowRun: inRun((run) => run),
  Writes: inRun((run) => run.writes),
};

/** Arguments before the options, by the name of their type. */
const samples: Record<string, unknown> = {
  Store: store,
  Format: json(),
  Uint8Array: Uint8Array.of(1),
  Array: [],
  ReadonlyArray: [],
  Iterable: [],
  Definition: counting,
  ServerSettings: settings,
  PushTarget: store.queue('q'),
  EventTarget: store.queue('q'),
  Invalidation: { keys: [] },
};

const edgesOf = (types: Type[]) => graph.edges(types);
const nameOf = (type: Type) => (type.getAliasSymbol() ?? type.getSymbol())?.name ?? '';
const namesOf = (types: Type[]) => [...types, ...types.flatMap(constituents)].map(nameOf);
const fieldsOf = (types: Type[]) =>
  [...edgesOf(types)]
    .filter(([step]) => step.startsWith('.'))
    .map(([step, of]) => ({ name: step.slice(1), of }));
const isCallable = (types: Type[]) => edgesOf(types).has('()');

function isOptions(types: Type[]): boolean {
  const isNamedSo = namesOf(types).some((name) =>
    /(Options?|Init|Limits|Location|Files|^__type|^(WithAnyLogger|Partial|Omit|Pick))$/.test(name),
  );
  return isNamedSo && !isCallable(types) && fieldsOf(types).length > 0;
}

function sampleOf(types: Type[]): unknown {
  const name = namesOf(types).find((each) => each in samples);
  const steps = [...edgesOf(types).keys()];
  const literal = steps.find((step) => step.startsWith(':"'));
  if (steps.includes(':string')) return 'a';
  if (name !== undefined) return samples[name];
  if (literal !== undefined) return literal.slice(2, -1);
  if (isOptions(types)) return {};
  return isCallable(types) ? () => {} : 1;
}

/** Wrong options, each with the name that the error must mention. */
function* mistakesOf(types: Type[]): Generator<[name: string, options: object]> {
  yield ['noSuchOption', { noSuchOption: 1 }];
  for (const { name, of } of fieldsOf(types)) {
    const steps = [...edgesOf(of).keys()];
    const isPlain = steps.length > 0 && steps.every((step) => /^:(number|boolean|")/.test(step));
    // A revision that is no number matches no key.
    if (isPlain && name !== 'revision') yield [name, { [name]: 'neither' }];
    else if (isNested(name, of))
      for (const [inner, options] of mistakesOf(of)) yield [inner, { [name]: options }];
  }
}

function isNested(name: string, types: Type[]): boolean {
  const names = fieldsOf(types).map((field) => field.name);
  // A tuple is a list, and a call's `credentials` have a token.
  const isOther = opaque.has(name) || names.includes('0') || names.includes('token');
  return names.length > 0 && !isCallable(types) && !isOther;
}

/** These hold an object that the caller got from elsewhere. */
const opaque = new Set(
  'holding signal logger client store member kv discovery to from cache concurrency storage random clock compression ui surroundings limits caller output'.split(
    ' ',
  ),
);

/** Calls whose object is not ours to check. */
const exempt = new RegExp(
  [
    // The application implements these, and Quorate or a library calls them.
    /^(Bucket|Outbox(Options|Statements))\.|\.(encodeOutcome|announce|onAttemptFailed)\(|^(RateLimitStore|StorageDriver|WorkerHost)\./,
    // These take a library, or pass the options on to it.
    /#(sessionStore\(0|localSessions|rateLimiter)/,
    // These take a request, a queue, a schema or a machine, and no options.
    /^Kv\.(?!(health|memberList)\()\w+\(0\)|#compareOf\(2|\.invoke\(1|#json\(|Definition\.create|Client\.group/,
    // It needs Nest, and its options are those of `openStore()`.
    /\.forRoot\(/,
  ]
    .map(({ source }) => source)
    .join('|'),
);

function* callsOf(title: string, types: Type[], invoke: (args: unknown[]) => unknown) {
  const edges = edgesOf(types);
  for (const [step, of] of edges) {
    const [, prefix, at] = /^(new)?\((\d)\)$/.exec(step) ?? [];
    if (at === undefined || !isOptions(of) || exempt.test(title + step)) continue;
    const before = () =>
      Array.from({ length: Number(at) }, (_, i) => sampleOf(edges.get(`${prefix ?? ''}(${i})`)!));
    yield { title: title + step, of, call: (options: object) => invoke([...before(), options]) };
  }
}

const calls = [...graph.exports].flatMap(([exported, types]) => {
  const [, entry = 'index', isType, name = ''] = /^quorate(?:\/(.*))?#(type:)?(.*)/.exec(exported)!;
  const load = async () => (await import(`../../src/${entry}.ts`))[name];
  const open = isType ? handles[name] : async (use: Use) => use((await load()) as never);
  const ofMethods = fieldsOf(types)
    .filter(({ of }) => !of.some((type) => graph.isHidden(type)))
    .flatMap(({ name: method, of }) => [
      ...callsOf(`${name}.${method}`, of, (args) => {
        if (open === undefined) throw new Error(`add a ${name} to the handles`);
        return open((handle: Record<string, (...args: unknown[]) => unknown>) =>
          handle[method]!(...args),
        );
      }),
    ]);
  if (isType) return ofMethods;
  const invoke = async (args: unknown[]) =>
    isCallable(types) ? (await load())(...args) : new (await load())(...args);
  return [...callsOf(`${entry}#${name}`, types, invoke), ...ofMethods];
});

test('the types name the calls that take options', () => {
  expect(calls.map(({ title }) => title)).toEqual(
    expect.arrayContaining(['store#openStore(0)', 'Queue.push(1)', 'Transaction.put(2)']),
  );
});

test.each(calls)(
  '$title rejects wrong options',
  async ({ of, call }) => {
    const missed: string[] = [];
    for (const [name, options] of mistakesOf(of)) {
      const outcome = (async () => {
        const result = Object(await call(options));
        // A generator checks when it is first read.
        if (result[Symbol.toStringTag] === 'AsyncGenerator') await result.next();
      })();
      const error = await outcome.then(() => undefined, Object);
      if (error?.code === 'invalid-config' && error.message.includes(name)) continue;
      missed.push(`${JSON.stringify(options)}: ${error?.message ?? 'accepted'}`);
      if (name === 'noSuchOption' && name in options) break;
    }
    expect(missed, missed.join('; ')).toEqual([]);
  },
  10_000,
);
