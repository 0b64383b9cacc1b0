/** The soaks with fio, at a tenth of their length. */
import { it } from 'vitest';
import { soak as leaderKills } from '../../../chaos/process/soaks/leader-kills.ts';
import { soak as quorumLost } from '../../../chaos/process/soaks/quorum-lost.ts';
import { soak as sigstop } from '../../../chaos/process/soaks/sigstop.ts';
import { requireTools } from '../../support/tools.ts';
import { expectCleanSoak } from '../support/soak.ts';

requireTools(['fio'])('soaks under I/O', () => {
  for (const soak of [leaderKills, quorumLost, sigstop])
    it(soak.summary, () => expectCleanSoak(soak.run, soak.minutes / 10));
});
