import type { Bug } from './bug.ts';

export const RESTORE_BUGS: readonly Bug[] = [
  {
    name: 'takes-part-with-an-earlier-copy',
    mistake: 'a member whose disk was restored from an older copy rejoins without a check',
    seed: 1,
    caughtBy: 'assertion: commit index N is beyond the end of the log at N: acknowledged entries were lost',
    plant: () => undefined,
    acceptsLoss: true,
  },
];
