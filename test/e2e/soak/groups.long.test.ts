/** The soak of group snapshots, at a fifth of its length. */
import { soak } from '../../../chaos/process/soaks/groups.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { expectCleanSoak } from '../support/soak.ts';

daemonTest(soak.summary, async () => void (await expectCleanSoak(soak.run, soak.minutes / 5)));
