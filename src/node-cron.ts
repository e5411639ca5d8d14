/** `quorate/node-cron`: runs each scheduled execution of a job on only one instance. */
export * from './adapters/node-cron/run-coordinator.ts';
