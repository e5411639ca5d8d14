/** The resource usage of this process, for metrics. */

export interface ProcessFigures {
  readonly residentBytes: number;
  readonly cpuSeconds: number;
  /** When it began, in seconds since 1970. */
  readonly startedSeconds: number;
  /** Files and sockets that it has open, and may have; undefined where the system does not say. */
  readonly openFiles: number | undefined;
  readonly openFilesMax: number | undefined;
}
