/** The lengths of job lists. Browsers load this file. */
export const DEFAULT_LISTED_JOBS = 100;
export const MAX_LISTED_JOBS = 1000;
