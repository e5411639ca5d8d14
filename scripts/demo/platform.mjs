/**
 * Simulates the hosting platform: it starts, stops and replaces shop processes, one operation at a
 * time. It knows nothing about the store. The instances share only the bucket.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { Instance } from './instance.mjs';

/** Enough to show every role: three voters, two standbys and a client. */
const instancesMax = 6;
/** Longer than a failover, so that another instance takes over the orders. */
const replaceAfterMs = 10_000;
/** How long all instances stay down during a restart, so that the outage is visible. */
const downtimeMs = 2_000;

/** @typedef {'deploy' | 'scale-up' | 'scale-down' | 'restart'} Operation */

export class Platform {
  /** @type {Instance[]} oldest first */
  instances = [];
  /** The operation in progress, or empty. */
  activity = '';
  /** Why the last operation failed, or empty. */
  failure = '';
  #started = 0;
  /** @type {Promise<void>} */
  #work = Promise.resolve();
  #closed = new AbortController();
  #options;

  /** @param {{ data: string, env: Record<string, string> }} options */
  constructor(options) {
    this.#options = options;
  }

  /** @param {number} count */
  async start(count) {
    await Promise.all(Array.from({ length: count }, () => this.#add()));
  }

  /**
   * @param {Operation | 'kill'} operation
   * @returns {string | undefined} why it is not possible now
   */
  obstacle(operation) {
    const { length } = this.instances;
    if (this.activity !== '' || this.instances.some(({ state }) => state !== 'up'))
      return 'Wait until all instances are up.';
    if (operation === 'scale-up' && length >= instancesMax)
      return `The demo runs at most ${instancesMax} instances.`;
    if (operation === 'scale-down' && length <= 1) return 'One instance must stay up.';
    if (operation === 'kill' && length <= 1)
      return 'No other instance could take over. Scale up first.';
    return undefined;
  }

  /** @param {Operation} operation runs in the background */
  begin(operation) {
    const old = [...this.instances];
    if (operation === 'scale-up') this.#run('Scaling up', () => this.#add());
    if (operation === 'scale-down') this.#run('Scaling down', () => this.#remove(old.slice(0, 1)));
    if (operation === 'deploy') {
      this.#run('Deploying', async () => {
        for (const instance of old) {
          await this.#add();
          await this.#remove([instance]);
        }
      });
    }
    if (operation === 'restart') {
      this.#run('Restarting from the bucket', async () => {
        await this.#remove(old);
        await delay(downtimeMs, undefined, { signal: this.#closed.signal });
        await this.start(old.length);
      });
    }
  }

  async close() {
    this.#closed.abort();
    await this.#remove([...this.instances]);
    await this.#work;
  }

  /**
   * @param {string} activity
   * @param {() => Promise<void>} task
   */
  #run(activity, task) {
    this.activity ||= activity;
    this.#work = this.#work.then(async () => {
      [this.activity, this.failure] = [activity, ''];
      try {
        await task();
      } catch (error) {
        if (this.#closed.signal.aborted) return;
        this.failure = `${activity} failed. The terminal has the details.`;
        console.error(error);
      } finally {
        this.activity = '';
      }
    });
  }

  async #add() {
    this.#closed.signal.throwIfAborted();
    const instance = new Instance({ ...this.#options, name: nameOf(this.#started++) });
    this.instances.push(instance);
    try {
      await instance.ready;
    } catch (error) {
      this.#forget(instance);
      throw error;
    }
    void instance.exited.then((reason) => this.#replaceIfCrashed(instance, reason));
  }

  /** @param {Instance[]} instances */
  async #remove(instances) {
    const stopped = instances.map(async (instance) => {
      await instance.stop();
      this.#forget(instance);
    });
    await Promise.all(stopped);
  }

  /**
   * @param {Instance} instance
   * @param {string} reason
   */
  #replaceIfCrashed(instance, reason) {
    if (instance.wasStopped) return;
    const { name } = instance;
    console.log(`Instance ${name} exited (${reason}); replacing it in ${replaceAfterMs / 1000} s.`);
    this.#run(`Replacing instance ${name}`, async () => {
      // A deploy or restart may have replaced the crashed instance while this operation was queued.
      if (instance.wasStopped) return;
      await delay(replaceAfterMs, undefined, { signal: this.#closed.signal });
      this.#forget(instance);
      await this.#add();
    });
  }

  /** @param {Instance} instance */
  #forget(instance) {
    this.instances = this.instances.filter((each) => each !== instance);
  }
}

/**
 * @param {number} number from 0
 * @returns {string} a to z, then a2 to z2, and so on
 */
function nameOf(number) {
  const round = Math.floor(number / 26);
  return String.fromCharCode(97 + (number % 26)) + (round === 0 ? '' : round + 1);
}
