/** Runs the scenario that its argument names with the `nbd` driver, in the guest of page-cache.long.test.ts. */
import { startCluster } from '../../../chaos/process/cluster.ts';
import { Ending } from '../../../chaos/process/ending.ts';
import { SCENARIOS } from '../support/page-cache/scenarios.ts';

const ending = new Ending();
const cluster = await startCluster(ending.add);
try {
  await SCENARIOS[process.argv[2]!]!({ atEnd: ending.add, cluster, driver: 'nbd' });
} catch (error) {
  console.error(error, cluster.logTails());
  process.exitCode = 1;
}
await ending.run();
