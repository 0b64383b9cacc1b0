/** Commands stop an owner that serves without a lease. Runs on both stores. */
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { sealIsolatedOwner } from '../support/isolated-owner.ts';

daemonTest('each sealing command stops an isolated owner for its volume, and loses no acknowledged write', async () =>
  sealIsolatedOwner(await startCluster()),
);
