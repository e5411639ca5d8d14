/** Three workers, which share one replica of the store. */
module.exports = {
  apps: [
    {
      name: 'app',
      script: 'server.mjs',
      exec_mode: 'cluster',
      instances: 3,
      listen_timeout: 30_000,
      // The default of 1.6 s is too short to finish requests and close the store.
      kill_timeout: 30_000,
    },
  ],
};
