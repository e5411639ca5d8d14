/** The store operations that each release added. After a release, add its own. */
export const releasedRules: Readonly<Record<string, readonly string[]>> = {
  'release-0.3': `cancel claim claim-status complete counter-add counter-get counter-set
    delete-range discard fail get item items limit limit-reset lock outcomes
    progress publish push put queue-configure queue-finished queue-ready
    queue-stats queues release resume retry send session step steps suspend
    topic-offset topic-read unlock write`.split(/\s+/),
  'release-0.4': `await invoke limit-hit purge queue-hook queue-regular-ready step-ended
    step-fail step-result step-start step-stop topic-follow unawait workflows`.split(/\s+/),
  'release-0.5': `children-stopped extend journal limit-until patch queue-hook-trim race
    reruns run-complete run-continue step-postpone stopping`.split(/\s+/),
  'release-0.6': `claim-lost queue-lane-ready run-defer`.split(/\s+/),
  'release-0.7': `map-list send-or-start`.split(/\s+/),
  'release-0.8': `cache-free reschedule`.split(/\s+/),
  'release-0.9': `cache-drop cache-get cache-set output-append output-open output-read
    steps-running`.split(/\s+/),
};
