/** A whole OpenStack cloud, which takes minutes to start. Each of its suites also runs alone, with `-t NAME`. */
import { afterAll, beforeAll, describe } from 'vitest';
import { Ending } from '../../../chaos/process/ending.ts';
import { requireTools } from '../../support/tools.ts';
import { usePackage } from '../support/host-setup.ts';
import { testActiveActive } from './cloud/active-active.ts';
import { testBackup } from './cloud/backup.ts';
import { testChurn } from './cloud/churn.ts';
import { CLOUD_TOOLS, OpenStackCloud } from './cloud/cloud.ts';
import { testGuide } from './cloud/guide.ts';
import { testTempest } from './cloud/tempest.ts';
import { testTiming } from './cloud/timing.ts';

const TIMEOUT_MS = 60 * 60_000;

requireTools(CLOUD_TOOLS)('OpenStack', () => {
  const packagedHost = usePackage();
  const ending = new Ending();
  let cloud: OpenStackCloud;

  beforeAll(async () => {
    cloud = await OpenStackCloud.start(ending.add, packagedHost);
    await cloud.install();
  }, TIMEOUT_MS);
  afterAll(() => ending.run());

  describe('guide', { timeout: TIMEOUT_MS }, () => testGuide(() => cloud));
  describe('backup', { timeout: TIMEOUT_MS }, () => testBackup(() => cloud));
  describe('churn', { timeout: TIMEOUT_MS }, () => testChurn(() => cloud));
  describe('tempest', { timeout: TIMEOUT_MS }, () => testTempest(() => cloud));
  describe('timing', { timeout: TIMEOUT_MS }, () => testTiming(() => cloud));
  describe('active-active', { timeout: TIMEOUT_MS }, () => testActiveActive(() => cloud));
});
