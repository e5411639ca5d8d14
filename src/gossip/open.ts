/**
 * Starts an agent: reads its files, binds its sockets, creates the core and driver, and joins. A
 * failure closes everything opened so far.
 */
import { equalBytes } from '../base/compare-bytes.ts';
import { QuorateError } from '../base/errors.ts';
import { hasCode } from '../base/has-code.ts';
import type { Cancel } from '../ports/callbacks.ts';
import { settled } from '../ports/settled.ts';
import type { Address } from '../ports/streams.ts';
import type { Address as CoreAddress, Member } from '../swim/api.ts';
import { GossipCore } from '../swim/gossip-core.ts';
import { formatAddress } from './address.ts';
import { Agent } from './agent.ts';
import type { Gossip, GossipConfig } from './api.ts';
import { gossipCipher } from './cipher.ts';
import { type ResolvedConfig, resolveConfig } from './config.ts';
import { Driver } from './driver.ts';
import type { GossipHost } from './host.ts';
import { keepJoining } from './joining.ts';
import { KeyringWriter, readKeyring } from './keyring-file.ts';
import { LogTail } from './log-tail.ts';
import { type RpcServer, serveRpc } from './rpc/server.ts';
import { rpcAgent } from './rpc-agent.ts';
import { joinAtStart } from './shared-list.ts';
import { readSnapshot, type Snapshot, SnapshotWriter } from './snapshot.ts';
import { bindSockets } from './sockets.ts';

/** How long a TCP connection may take to flush once it is closed. */
const lingerMs = 5_000;

/** The delay between attempts to rejoin the cluster after a restart. */
const rejoinIntervalMs = 30_000;

/** How many former members are tried at once when rejoining. */
const rejoinAddressesMax = 8;

/** Opens an agent on the given host platform. */
export async function openGossipOn(host: GossipHost, config: GossipConfig): Promise<Gossip> {
  config.signal?.throwIfAborted();
  const resolved = resolveConfig(config, host.hostName);
  const log = new LogTail(host.clock, host.logger);
  for (const warning of resolved.warnings) log.write('warn', `INSECURE: ${warning}`);
  const opening = new Opening(host, config, resolved, log);
  try {
    return await opening.run();
  } catch (error) {
    await opening.abandon();
    throw error;
  }
}

/** Adds the file and a remedy to an error about its content. */
function naming(path: string, remedy: string): (error: unknown) => never {
  return (cause) => {
    const isDamaged = hasCode(cause, 'gossip-snapshot-damaged') || hasCode(cause, 'invalid-config');
    if (!isDamaged) throw cause;
    const message = `cannot use "${path}": ${cause.message}. ${remedy}`;
    throw new QuorateError(cause.code, message, { cause, details: { path } });
  };
}

/** Owns an agent's components during startup and shutdown. */
class Opening {
  readonly #host: GossipHost;
  readonly #config: GossipConfig;
  readonly #resolved: ResolvedConfig;
  readonly #log: LogTail;
  readonly #cancels: Cancel[] = [];
  #agent: Agent | undefined;
  #driver: Driver | undefined;
  #rpc: RpcServer | undefined;
  #snapshot: SnapshotWriter | undefined;
  #keyring: KeyringWriter | undefined;
  /** The key for a new keyring file. It is saved after the join, since a wrong one would override its correction. */
  #unsavedKey: Uint8Array | undefined;
  #left = false;

  constructor(host: GossipHost, config: GossipConfig, resolved: ResolvedConfig, log: LogTail) {
    this.#host = host;
    this.#config = config;
    this.#resolved = resolved;
    this.#log = log;
  }

  async run(): Promise<Gossip> {
    const snapshot = await this.#readSnapshot();
    const keys = await this.#readKeys();
    const agent = await this.#start(snapshot, keys);
    await this.#serveRpc(agent);
    const { join, retryJoin } = this.#resolved;
    const signal = this.#config.signal;
    if (join.length > 0) {
      const context = { clock: this.#host.clock, log: this.#log, signal };
      this.#cancels.push(await joinAtStart(agent, join, context));
    }
    signal?.throwIfAborted();
    if (this.#unsavedKey !== undefined) void this.#saveKeys([this.#unsavedKey]);
    if (retryJoin !== undefined) this.#keepJoining(agent, retryJoin);
    this.#rejoin(agent, snapshot);
    return agent;
  }

  /** Closes whatever was opened before startup failed. */
  async abandon(): Promise<void> {
    if (this.#agent === undefined) await this.release(false);
    else await this.#agent.close();
  }

  /** Releases all components. Called once, and safe at any stage of startup. */
  async release(left: boolean): Promise<void> {
    this.#left = left;
    for (const cancel of this.#cancels) cancel();
    await this.#snapshot?.close();
    await this.#keyring?.close();
    await this.#rpc?.close();
    await this.#driver?.close();
  }

  async #readSnapshot(): Promise<Snapshot | undefined> {
    const { snapshotPath } = this.#config;
    if (snapshotPath === undefined) return undefined;
    const { disk, name } = this.#host.place(snapshotPath);
    await settled((done) => disk.makeDirectory('', done));
    const snapshot = await readSnapshot(disk, name).catch(
      naming(snapshotPath, 'Delete it to start without the remembered members'),
    );
    if (snapshot === undefined || snapshot.name === this.#resolved.name) return snapshot;
    this.#log.write('warn', 'ignoring a gossip snapshot that belongs to another member', {
      member: snapshot.name,
    });
    return undefined;
  }

  async #readKeys(): Promise<readonly Uint8Array[]> {
    const { keyringPath } = this.#config;
    const { key } = this.#resolved;
    if (keyringPath !== undefined) {
      const { disk, name } = this.#host.place(keyringPath);
      await settled((done) => disk.makeDirectory('', done));
      this.#keyring = new KeyringWriter(disk, name, (error) => {
        this.#log.write('error', 'the keyring file could not be written', { err: error });
      });
      const keys = await readKeyring(disk, name).catch(
        naming(keyringPath, 'Repair it, or delete it and configure the current key'),
      );
      if (keys !== undefined) {
        const isKeyIgnored = key !== undefined && !keys.some((each) => equalBytes(each, key));
        if (isKeyIgnored) {
          this.#log.write(
            'warn',
            `the configured key is ignored, because the keyring file "${keyringPath}" has other keys: configure the current key, or delete the file to use this one`,
          );
        }
        return keys;
      }
      if (key === undefined) {
        throw new QuorateError(
          'invalid-config',
          `the keyring file "${keyringPath}" does not exist, and no key was given to initialize it`,
          { details: { path: keyringPath } },
        );
      }
      this.#unsavedKey = key;
    }
    return key === undefined ? [] : [key];
  }

  async #saveKeys(keys: readonly Uint8Array[]): Promise<QuorateError | null> {
    this.#unsavedKey = undefined;
    return (await this.#keyring?.write(keys)) ?? null;
  }

  async #start(snapshot: Snapshot | undefined, keys: readonly Uint8Array[]): Promise<Agent> {
    const { clock, random, streams, packets, crypto, patterns } = this.#host;
    const { settings, name, tags, bind, advertise } = this.#resolved;
    const bindHost = await this.#resolve(bind.host);
    const advertiseHost = await this.#resolve(advertise.host);
    const { socket, listener } = await bindSockets({
      packets,
      streams,
      address: { host: bindHost, port: bind.port },
      connectionsMax: settings.streamsMax,
      packetEvents: {
        received: (bytes, from) => this.#driver?.handle({ type: 'packet', from, bytes }),
        failed: (error) => void this.#agent?.stop({ reason: 'failed', error }),
      },
      listenerEvents: {
        accepted: (stream) => {
          if (this.#driver !== undefined) this.#driver.accepted(stream);
          else {
            stream.subscribe({ received: () => {}, closed: () => {} });
            stream.destroy();
          }
        },
        failed: (error) => {
          this.#log.write('error', 'cannot accept gossip connections', { err: error });
        },
      },
    });
    const port = advertise.port === 0 ? socket.address.port : advertise.port;
    const address: CoreAddress = { host: advertiseHost, port };
    const core = new GossipCore({
      name,
      address,
      settings,
      random,
      patterns,
      nowMs: clock.monotonicMs(),
      tags,
      savesKeys: true,
      ignoreOldEvents: this.#resolved.ignoreOldEvents,
      incarnation: Math.max((snapshot?.incarnation ?? 0) + 1, Math.floor(clock.wallMs() / 1_000)),
      ...(snapshot === undefined ? {} : { lamportTimes: snapshot.lamportTimes }),
      ...(keys.length === 0 ? {} : { keys, cipher: gossipCipher(crypto) }),
    });
    const agent = new Agent({
      config: this.#resolved,
      address,
      clock,
      random,
      streams,
      log: this.#log,
      saveKeys: (changed) => this.#saveKeys(changed),
      stateChanged: () => this.#snapshot?.changed(),
      release: (left) => this.release(left),
    });
    this.#agent = agent;
    this.#driver = new Driver({
      core,
      clock,
      streams,
      socket,
      listener,
      lingerMs,
      effect: (effect) => agent.effect(effect),
    });
    agent.attach(this.#driver);
    // Initialize the core before callers can observe it.
    this.#driver.handle({ type: 'wake' });
    this.#keepSnapshot(core, snapshot);
    this.#log.write('info', `member ${name} is listening for gossip at ${formatAddress(address)}`);
    return agent;
  }

  async #resolve(host: string): Promise<string> {
    const found = await settled<readonly string[]>((then) =>
      this.#host.streams.resolve(host, then),
    );
    return found[0]!;
  }

  #keepSnapshot(core: GossipCore, before: Snapshot | undefined): void {
    let met = false;
    const { snapshotPath } = this.#config;
    if (snapshotPath === undefined) return;
    const { disk, name: path } = this.#host.place(snapshotPath);
    const { name } = this.#resolved;
    this.#snapshot = new SnapshotWriter({
      disk,
      clock: this.#host.clock,
      path,
      current: () => {
        const othersThatAre = (status: Member['status']) =>
          core
            .members()
            .filter((member) => member.name !== name && member.status === status)
            .map((member) => ({ name: member.name, address: member.address }));
        const alive = othersThatAre('alive');
        // A member that is cut off, or the last to crash, must still know where to look.
        const others = alive.length > 0 ? alive : othersThatAre('failed');
        met ||= others.length > 0;
        return {
          name,
          incarnation: core.incarnation,
          lamportTimes: core.lamportTimes,
          // If this process has not seen another member yet, keep the list from the previous
          // snapshot.
          members: met ? others : (before?.members ?? []),
          left: this.#left || (!met && (before?.left ?? false)),
        };
      },
      failed: (error) => {
        this.#log.write('warn', 'the snapshot could not be written', { err: error });
      },
    });
    this.#snapshot.changed();
  }

  async #serveRpc(agent: Agent): Promise<void> {
    const { rpc } = this.#resolved;
    if (rpc === undefined) return;
    const { streams, crypto, runtime, patterns } = this.#host;
    const host = await this.#resolve(rpc.host);
    this.#rpc = await serveRpc({
      agent: rpcAgent(agent, { log: this.#log, runtime, clock: this.#host.clock }),
      address: { host, port: rpc.port },
      authKey: this.#config.rpcAuthKey,
      streams,
      crypto,
      patterns,
      clock: this.#host.clock,
      failed: (error) => this.#log.write('error', 'the agent RPC has failed', { err: error }),
    });
    const address: Address = this.#rpc.address;
    agent.rpcAddress = address;
    this.#log.write('info', `agent RPC at ${formatAddress(address)}`);
  }

  #keepJoining(agent: Agent, retry: NonNullable<ResolvedConfig['retryJoin']>): void {
    const cancel = keepJoining({
      clock: this.#host.clock,
      intervalMs: retry.intervalMs,
      attemptsMax: retry.attemptsMax,
      attempt: () => agent.join(retry.addresses),
      done: () => false,
      failed: (error, attempts, last) => {
        const message = last
          ? 'could not join the cluster; no attempts left'
          : 'could not join the cluster; retrying';
        this.#log.write(last ? 'error' : 'warn', message, { attempts, err: error });
      },
    });
    this.#cancels.push(cancel);
  }

  /** Tries to join the members in the snapshot until another member is found. */
  #rejoin(agent: Agent, snapshot: Snapshot | undefined): void {
    if (snapshot === undefined || snapshot.members.length === 0) return;
    if (snapshot.left && this.#config.rejoinAfterLeave !== true) {
      this.#log.write(
        'info',
        'this member left the cluster earlier, and will not rejoin automatically',
      );
      return;
    }
    const { random, clock } = this.#host;
    const left: string[] = [];
    const cancel = keepJoining({
      clock,
      intervalMs: rejoinIntervalMs,
      attemptsMax: 0,
      attempt: async () => {
        const chosen: string[] = [];
        while (chosen.length < rejoinAddressesMax) {
          if (left.length === 0) {
            if (chosen.length > 0) break;
            left.push(...snapshot.members.map(({ address }) => formatAddress(address)));
          }
          chosen.push(...left.splice(random.below(left.length), 1));
        }
        await agent.join(chosen);
      },
      done: () => agent.members.alive().length > 1,
      failed: (error, attempts) => {
        this.#log.write('info', 'cannot rejoin yet: no previously known member is responding', {
          attempts,
          err: error,
        });
      },
    });
    this.#cancels.push(cancel);
  }
}
