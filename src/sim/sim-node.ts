/**
 * A simulated machine. It has a volume, clocks and an address, which outlive its processes, and
 * runs at most one process at a time.
 */

import { assert } from '../base/assert.ts';
import { type NamesOf, readOptions } from '../base/known-options.ts';
import { type Logger, silentLogger } from '../ports/logger.ts';
import type { Ports } from '../ports/ports.ts';
import type { DiskFaults } from './disk-faults.ts';
import { HostSockets } from './host-sockets.ts';
import { isIp, type SimNetwork } from './network.ts';
import type { Scheduler } from './scheduler.ts';
import { NodeClocks, SimClock } from './sim-clock.ts';
import { SimCrypto } from './sim-crypto.ts';
import { SimDisk } from './sim-disk.ts';
import { type PacketHost, type SimPacketSocket, SimPackets } from './sim-packets.ts';
import { type ProcessState, SimProcess } from './sim-process.ts';
import { SimStores } from './sim-stores.ts';
import type { SimStream } from './sim-stream.ts';
import { type SimListener, SimStreams, type StreamEndpoint } from './sim-streams.ts';
import { SimVolume, type VolumeProfile } from './sim-volume.ts';

/** A process's entry point. It reaches time, disk and network only through `ports`. */
export type Program = (ports: Ports) => void;

/** Options of a simulated node. */
export interface NodeOptions {
  /** The file system semantics of the disk. Default `posix`. */
  readonly profile?: VolumeProfile;
  /** The disk's latencies and faults. Default: a healthy disk. */
  readonly faults?: DiskFaults;
  /** The disk's capacity. Default 1 GiB. */
  readonly capacityBytes?: number;
  /** The maximum duration of an event loop turn. Default 0.02, as on a fast machine. */
  readonly turnMsMax?: number;
  /** A multiplier for all disk latencies. Default 1. */
  readonly diskSlowness?: number;
  /** Receives the logs of the node's processes. Default: none. */
  readonly logger?: Logger;
  /** Called when a process starts, pauses, resumes or exits. Default: none. */
  readonly onProcess?: (state: ProcessState) => void;
}

/** Options of `crash()`. @inline */
export interface CrashOptions {
  /**
   * `lost` simulates a power failure: unsynced writes may be lost and peers are not notified.
   * `kept` kills only the process: the OS completes its writes and closes its connections. Default
   * `lost`.
   */
  readonly power?: 'lost' | 'kept';
}

const crashOptionNames: NamesOf<CrashOptions> = { power: ['lost', 'kept'] };

/** A simulated machine; at most one process runs on it at a time. */
export class SimNode implements PacketHost, StreamEndpoint {
  readonly name: string;
  /** The disk, for inspection and fault injection. */
  readonly volume: SimVolume;
  /** The clocks, for fault injection. */
  readonly clocks: NodeClocks;
  packetSockets = new HostSockets<SimPacketSocket>(this);
  streamListeners = new HostSockets<SimListener>(this);
  readonly streams = new Set<SimStream>();
  readonly #scheduler: Scheduler;
  readonly #network: SimNetwork;
  readonly #logger: Logger;
  readonly #onProcess: ((state: ProcessState) => void) | undefined;
  #ip: string;
  #process: SimProcess | null = null;
  #ports: Ports;
  #program: Program = () => {};
  #starts = 0;
  #hasLostPower = false;

  constructor(name: string, scheduler: Scheduler, network: SimNetwork, options: NodeOptions) {
    assert(name !== '' && !isIp(name) && name !== 'localhost', () => `invalid node name ${name}`);
    this.name = name;
    this.#scheduler = scheduler;
    this.#network = network;
    this.#logger = options.logger ?? silentLogger;
    this.#onProcess = options.onProcess;
    this.#ip = network.freshIp();
    this.clocks = new NodeClocks(scheduler, options.turnMsMax);
    this.volume = new SimVolume(scheduler.randomFor(`volume of ${name}`), {
      ...options,
      slowness: options.diskSlowness,
    });
    network.addHost(this);
    this.#ports = this.#startProcess();
  }

  get ip(): string {
    return this.#ip;
  }

  get process(): SimProcess | null {
    return this.#process;
  }

  /** Whether a process is running or paused. */
  get running(): boolean {
    return this.#process !== null;
  }

  /** Whether the machine is on. It then refuses connections even if no process is running. */
  get hasPower(): boolean {
    return this.running || !this.#hasLostPower;
  }

  /** How many processes have run here. */
  get starts(): number {
    return this.#starts;
  }

  /** The ports of the current process. After a crash, calls to them have no effect. */
  get ports(): Ports {
    return this.#ports;
  }

  /** Runs a program now and after each {@link restart}. */
  run(program: Program): void {
    this.#program = program;
    if (this.#process !== null) this.#scheduleProgram(this.#process);
  }

  /** Kills the process immediately. */
  crash(options: CrashOptions = {}): void {
    const { power = 'lost' } = readOptions(options, crashOptionNames);
    const process = this.#process;
    if (process === null) return;
    this.#scheduler.note(power === 'lost' ? 1 : 2, () => `${this.name} crashes, power ${power}`);
    process.kill();
    for (const stream of [...this.streams]) {
      if (power === 'lost') stream.vanish();
      else stream.orphan();
    }
    this.streams.clear();
    this.packetSockets = new HostSockets<SimPacketSocket>(this);
    this.streamListeners = new HostSockets<SimListener>(this);
    if (power === 'lost') this.volume.losePower();
    else this.volume.loseProcess();
    this.#process = null;
    this.#hasLostPower = power === 'lost';
    this.#onProcess?.('down');
  }

  /**
   * Kills the process at its `count`-th call to a port (clock, disk, network and so on) from now,
   * where 1 is the next call. Further calls in the same callback have no effect.
   */
  crashAtCall(count: number, options: CrashOptions = {}): void {
    options = readOptions(options, crashOptionNames);
    assert(this.#process !== null, () => `${this.name} is not running`);
    this.#process.crashAtCall(count, () => this.crash(options));
  }

  /** Starts a new process, which runs the program. */
  restart(): void {
    assert(this.#process === null, () => `${this.name} runs`);
    this.#ports = this.#startProcess();
    this.#scheduleProgram(this.#process!);
  }

  /** Pauses the process, like SIGSTOP or a long garbage collection. */
  pause(): void {
    if (this.#process === null) return;
    this.#process.pause();
    this.#onProcess?.('paused');
  }

  /** Resumes a paused process. All overdue events fire immediately. */
  resume(): void {
    if (this.#process === null) return;
    this.#process.resume();
    this.#onProcess?.('running');
  }

  /** Assigns a new IP address, as after a container restart, which breaks the node's streams. */
  readdress(): void {
    this.#ip = this.#network.freshIp();
    for (const stream of [...this.streams])
      stream.fail('connection-reset', 'the address is no longer available');
  }

  #startProcess(): Ports {
    const purpose = `${this.name}, process ${++this.#starts}`;
    const random = this.#scheduler.randomFor(purpose);
    const process = new SimProcess(this.name, this.#scheduler);
    this.#process = process;
    this.#onProcess?.('running');
    const fileContext = {
      volume: this.volume,
      process,
      random: random.fork(),
      wrote: (path: string, position: number, bytes: Uint8Array) => {
        this.#scheduler.note(bytes.length, () => {
          return `${this.name} wrote ${bytes.length} bytes to ${path} at ${position}`;
        });
      },
    };
    return {
      clock: new SimClock(this.#scheduler, this.clocks, process, random.fork()),
      random: random.fork(),
      disk: new SimDisk(fileContext),
      stores: new SimStores(
        this.volume,
        process,
        this.#scheduler.randomFor(`${purpose}, stores`).below(2) === 0,
      ),
      streams: new SimStreams(this.#network, this, process),
      packets: new SimPackets(this.#network, this, process),
      crypto: new SimCrypto(random.fork(), process),
      logger: this.#logger.child({ node: this.name }),
    };
  }

  #scheduleProgram(process: SimProcess): void {
    const ports = this.#ports;
    process.plan(0, 'start', () => this.#program(ports));
  }
}
