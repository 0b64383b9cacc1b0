/** Runs the scenario that its argument names with the `nbd` driver, in the guest of device-outages.long.test.ts. */
import { Ending } from '../../../chaos/process/ending.ts';
import { SCENARIOS } from '../support/device-outages/scenarios.ts';

const ending = new Ending();
try {
  await SCENARIOS[process.argv[2]!]!({ atEnd: ending.add, driver: 'nbd' });
} catch (error) {
  console.error(error);
  process.exitCode = 1;
}
await ending.run();
