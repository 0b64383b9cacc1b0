/** The OpenStack drivers from their wheel, with the real Cinder, os-brick, glance_store and Nova, on three nodes. */
import { expect, it } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { OPENSTACK_TOOLS, runWithOpenStack } from '../support/openstack.ts';

const SCRIPT = `
python3 -m zipfile --extract /opt/packages/*.whl /usr/lib/python3/dist-packages
python3 -W ignore check_nova.py
python3 -W ignore . discover || { grep -E ' (ERROR|WARNING) (archipelago|oslo_messaging.* Exception)' /tmp/cinder.log; exit 1; }
`;

requireTools([...OPENSTACK_TOOLS, 'openstack'])('the OpenStack drivers', () => {
  it('pass their Python tests', { timeout: 20 * 60_000 }, async () => {
    const { status, stdout, stderr } = await runWithOpenStack('openstack', SCRIPT);
    expect(status, stdout + stderr).toBe(0);
  });
});
