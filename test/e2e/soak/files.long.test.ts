/** The soaks with object clients, shortened. */
import { it } from 'vitest';
import { soak as objects } from '../../../chaos/process/soaks/objects.ts';
import { soak as rclone } from '../../../chaos/process/soaks/rclone.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS } from '../support/ceph.ts';
import { upArguments } from '../support/cluster.ts';
import { expectCleanSoak } from '../support/soak.ts';

requireTools(['rclone'])('soaks with objects', () => {
  for (const soak of [objects, rclone]) it(soak.summary, () => expectCleanSoak(soak.run, 0.2));
});

requireTools(CEPH_TOOLS)('the soak with objects on Ceph', () => {
  it(objects.summary, async () => {
    const onCeph = await upArguments({ store: 'rados' });
    await expectCleanSoak((options) => objects.run({ ...options, upArguments: onCeph }), 1);
  });
});
