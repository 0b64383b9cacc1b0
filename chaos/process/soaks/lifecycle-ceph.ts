/** The soak `lifecycle`, on a Ceph cluster of its own, and with a disk cache on each node. */
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startCeph, stopCeph } from '../../ceph/cluster.ts';
import { runLifecycle } from '../lifecycle/run.ts';
import type { Soak } from '../soak.ts';

export const soak: Soak = {
  name: 'lifecycle-ceph',
  summary: 'like lifecycle, but on Ceph, with disk caches',
  minutes: 20,
  async run(options) {
    const directory = mkdtempSync(join(tmpdir(), 'ceph-'));
    options.atEnd(() => stopCeph(directory, true));
    const { confFile } = await startCeph({ directory, osds: 1 });
    const upArguments = ['--store', 'rados', '--ceph-conf', confFile];
    return runLifecycle({ ...options, upArguments }, { hasDiskCaches: true });
  },
};
