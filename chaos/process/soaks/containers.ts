/** Separate hosts on GlusterFS, which are partitioned, paused, killed and readdressed. See `chaos/containers`. */
import { glusterStore } from '../../containers/stores.ts';
import { torture } from '../../containers/torture.ts';
import type { Soak } from '../soak.ts';

export const soak: Soak = {
  name: 'containers',
  summary:
    'three hosts on GlusterFS under partitions, pauses, kills, address changes and clock skew (needs root and Docker)',
  minutes: 10,
  run: (options) => torture({ ...options, store: glusterStore }),
};
