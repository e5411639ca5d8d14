/**
 * Preloaded into a benchmarked server. Each SIGUSR2 either starts a CPU profile, or stops it and
 * writes it to a file.
 */
import { writeFileSync } from 'node:fs';
import { Session } from 'node:inspector';

/** @param path the prefix of the profile's file name, to which the PID is appended */
export function profileOnSignal(path: string): void {
  const session = new Session();
  let running = false;

  process.on('SIGUSR2', () => {
    if (!running) {
      running = true;
      session.connect();
      session.post('Profiler.enable');
      session.post('Profiler.start');
      return;
    }
    running = false;
    session.post('Profiler.stop', (error, { profile }) => {
      if (error === null) {
        writeFileSync(`${path}-${process.pid}`, JSON.stringify(profile));
      }
      session.disconnect();
    });
  });
}
