/** The prefix of the locks that elect each scheduled job's leader. */
export const jobLock = 'quorate/schedule-lead/';
