/** Live migration of a guest together with its disk, at about a tenth of the soak's length. */
import { expect, it } from 'vitest';
import { soak } from '../../../chaos/process/soaks/qemu.ts';
import { requireTools } from '../../support/tools.ts';
import { expectCleanSoak } from '../support/soak.ts';

requireTools(['qemu-system-x86_64'])('live migration of a guest on QEMU', () => {
  it(soak.summary, async () => {
    const { migrations, numbers } = await expectCleanSoak(soak.run, soak.minutes / 10);
    expect(migrations).toBe(2);
    expect(numbers).toBeGreaterThan(300);
  });
});
