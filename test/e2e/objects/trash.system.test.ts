/** The trash of a bucket with real daemons, and with objects that the swift client has written and deleted. */
import { expect } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { startReader } from '../support/reader.ts';

requireTools(['swift'])('the trash of a bucket', () => {
  daemonTest('returns a large object and the copy of a snapshot after garbage collection', async () => {
    const { type } = startReader(await startCluster({ nodes: 1 }));
    await type(`
      eval "$(archipelago account create lab | grep '^export ')"
      archipelago objects trash object:/lab/box 30d
      seq 400000 > large && truncate -s 3M large
      archipelago volume import large disk --label archipelago/account=lab
      archipelago volume snapshot disk monday
      archipelago objects cp object:/lab/snapshots/monday object:/lab/box/image
      swift upload --use-slo -S 1M box large
      before=$(date -u +%FT%T.%3NZ)
      echo mistake | swift upload box - --object-name image
      swift delete box large
      swift delete --all || true
      archipelago gc run --now`);
    expect(await type('archipelago objects restore object:/lab/box -r --at $before')).toBe('Restored 2 objects.\n');
    await type(`
      archipelago objects empty-trash object:/lab/box --all-versions --yes
      archipelago sync object:/lab/box copy
      cmp large copy/large
      cmp large copy/image
      archipelago objects check`);
  });
});
