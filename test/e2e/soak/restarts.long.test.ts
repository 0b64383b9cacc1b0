/** The soak `restarts` at a tenth of its length. */
import { it } from 'vitest';
import { soak } from '../../../chaos/process/soaks/restarts.ts';
import { requireTools } from '../../support/tools.ts';
import { expectCleanSoak } from '../support/soak.ts';

requireTools(['qemu-system-x86_64', 'guest-packages'])('guests without NBD reconnect', () => {
  it(soak.summary, () => expectCleanSoak(soak.run, soak.minutes / 10));
});
