/** The resource usage of this process, for metrics. */

export interface ProcessStats {
  readonly residentBytes: number;
  readonly cpuSeconds: number;
  /** The process start time, in seconds since the Unix epoch. */
  readonly startedSeconds: number;
  /** The number of open files and sockets, and its limit. Undefined if the system omits them. */
  readonly openFiles: number | undefined;
  readonly openFilesMax: number | undefined;
}
