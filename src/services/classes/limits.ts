/** The moves that copy at the same time. It must be below `RECENT_RUNS` of the store. */
export const MOVES_AT_ONCE = 3;
