/** The OpenStack drivers from their wheel, with the real Cinder, os-brick, glance_store and Nova, on three nodes. */
import { expect, it } from 'vitest';
import { IS_LONG_TIER } from '../../support/long-only.ts';
import { requireTools } from '../../support/tools.ts';
import { OPENSTACK_TOOLS, runWithOpenStack } from '../support/openstack.ts';

/** CI has one scenario for each kind of resource. The long tier adds their variants and races. */
const MAIN_TESTS = [
  'test_volumes.Volumes.test_lifecycle',
  'test_volumes.Volumes.test_backs_up_an_attached_volume_and_restores_over_other_data',
  'test_volumes.Groups.test_consistent',
  'test_attachments.Attachments.test_live_migration_moves_the_open_and_the_ownership',
  'test_images.FromImage.test_a_raw_image_is_not_copied',
  'test_api',
  'test_store',
];

const SCRIPT = `
python3 -m zipfile --extract /opt/packages/*.whl /usr/lib/python3/dist-packages
python3 -W ignore check_nova.py
python3 -W ignore . ${IS_LONG_TIER ? 'discover' : MAIN_TESTS.join(' ')} || { grep -E ' (ERROR|WARNING) (archipelago|oslo_messaging.* Exception)' /tmp/cinder.log; exit 1; }
`;

requireTools([...OPENSTACK_TOOLS, 'openstack'])('the OpenStack drivers', () => {
  it('pass their Python tests', { timeout: 20 * 60_000 }, async () => {
    const { status, stdout, stderr } = await runWithOpenStack('openstack', SCRIPT);
    expect(status, stdout + stderr).toBe(0);
  });
});
