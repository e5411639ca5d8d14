/** `quorate/store` keeps a lock for each job: who has it looks at the clock. */
export const jobLock = 'quorate/schedule-lead/';
