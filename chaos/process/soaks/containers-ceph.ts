/** The soak `containers`, on Ceph. */
import { cephStore } from '../../containers/stores.ts';
import { torture } from '../../containers/torture.ts';
import type { Soak } from '../soak.ts';

export const soak: Soak = {
  name: 'containers-ceph',
  summary: 'like containers, but on Ceph (needs root and Docker)',
  minutes: 10,
  run: (options) => torture({ ...options, store: cephStore }),
};
