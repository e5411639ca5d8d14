/** The suites of bench/calls.ts in the order in which they run, and why the other calls have no row. */
import { keyv, limits, sessions, sockets, unstorage } from './adapters.ts';
import { localCache, machines, sharedCache } from './copies.ts';
import { coordination, keys, messages, whole } from './keys.ts';
import { backlog, jobs, schedules, workflows } from './queues.ts';

export const suites = [
  keys,
  coordination,
  messages,
  backlog,
  jobs,
  workflows,
  schedules,
  limits,
  keyv,
  unstorage,
  sockets,
  machines,
  sharedCache,
  localCache,
  sessions,
  whole,
];

/** For each reason, a pattern of the names that it excuses. */
export const untimed: Readonly<Record<string, RegExp>> = {
  'It returns a handle, a format, a definition or an error, and does no work.':
    /^(Store\.(counter|limiter|cache|sharedCache|channel|queue|workflow|topic|now)|Keyspace\.(keyspace|part)|Transaction\.in|(HeldLocks|LockHandle)\.of|Emitter\.(of|to|in|except|compress)|KeyvStorage\.on|StorageDriver\.getInstance|FastifyStore\.child|(Queue|Topic)\.prepare\w*|cell|list|map|orderedMap|set|json|machine|Refusal|\w+Error)$/,
  'It creates an adapter whose methods have rows.':
    /^(RateLimitStore|rateLimitStore|ThrottlerStore|KeyvStorage|runCoordinator|storageDriver|sessionStore|createEmitter)$/,
  'A process calls it once, as it starts or ends.':
    /^(openStore|connectStore|Store\.close|Setting\.close|RateLimitStore\.(init|shutdown)|ThrottlerStore\.onApplicationShutdown|StorageDriver\.dispose)$/,
  'It is part of another row.':
    /^(LockHandle\.release|OutputReader\.hasMore|StoreCommandContext\.id|State(List|Map|OrderedMap|Set)\.\w+)$/,
  'It is the same code as a call with a row.':
    /^(Writes\.\w+|ItemRun\.(step|sleep|waitFor)|StorageDriver\.watch)$/,
  'It ends an attempt as a sleep does, which has a row.': /^(ItemRun|StepRun)\.postpone$/,
  'It only notes an outcome.': /^(\w*Run\.finish|BatchItem\.fail)$/,
  'An operator calls it, rarely.':
    /^(connectOperator|runHolding|Operat(or|ion)\.\w+|Store\.(finalize|backup))$/,
  'It is for tests.': /^(memoryStore|MemoryStore\.\w+)$/,
  'The application implements it.':
    /^(EventResponse|Bucket|TextLogger|Format|FormatLike|LiveConcurrency|OutboxStatements)\.\w+$/,
  'It only connects Nest to calls that have rows.': /^quorate\/nestjs$/,
  '`npm run bench -- next` times it, because it needs a built application.': /^quorate\/next$/,
};
