/** Runs the requests of Ganeti's node daemon, with Ganeti's own code, while `attach` can provide no device. */
import { appendFileSync, globSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { hostname, tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { installProvider } from '../../../src/integrations/ganeti/install.ts';
import { runToEnd } from '../../e2e/support/processes.ts';
import { serve } from '../../gateway/admin/serve.ts';
import { requireTools } from '../../support/tools.ts';

const NODE_DAEMON = `
import subprocess, sys
_, classes, home, request, access = sys.argv
sys.path.insert(0, classes)
from ganeti import objects, pathutils
from ganeti.storage import bdev
pathutils.ES_SEARCH_PATH, pathutils.LOG_ES_DIR = [home], home
disk = objects.Disk(dev_type="ext", logical_id=("archipelago", "d"), size=1, uuid="u", params={"access": access})
step = "lookup"
try:
    device = bdev.FindDevice(disk, [])
    step = request
    command = getattr(device, request)()
    if request == "Import":
        subprocess.run(command, input=bytes(4096), cwd=home, check=True)
    if request == "Open":
        device.GetUserspaceAccessUri("kvm")
except Exception as error:
    print(step, "failed:", error)
`;

requireTools(['ganeti', 'root'])('a failure of `attach`', () => {
  let home: string;
  const configure = (primary: string, wipes = false) =>
    writeFileSync(
      join(home, 'config.data'),
      JSON.stringify({
        cluster: { prealloc_wipe_disks: wipes },
        nodes: { here: { name: `${hostname().toLowerCase()}.example` }, there: { name: `${hostname()}2.example` } },
        instances: { i: { primary_node: primary, disks: ['u'] } },
      }),
    );
  const request = async (name: string, access = 'kernelspace') => {
    const classes = globSync('/usr/{local/,}share/ganeti/3.*').sort().at(-1)!;
    return (await runToEnd('python3', [join(home, 'ganeti-noded'), classes, home, name, access])).stdout;
  };

  beforeEach(() => {
    home = mkdtempSync(join(tmpdir(), 'ganeti-'));
    appendFileSync(
      join(installProvider(home, join(home, 'admin.sock')), 'settings'),
      `ganetiConfig ${home}/config.data\ndeferredFailures ${home}/deferred\ndevicelessDisks ${home}/deviceless\n`,
    );
    writeFileSync(join(home, 'ganeti-noded'), NODE_DAEMON);
    configure('here');
  });
  afterEach(() => rmSync(home, { recursive: true }));

  it('is deferred past the lookup, whose failure a removal ignores, but never past a use of the device', async () => {
    for (const name of ['Remove', 'Export', 'Import', 'Open'])
      expect(await request(name)).toMatch(new RegExp(`^${name} failed: .*does not answer`, 's'));
    expect(readdirSync(join(home, 'deferred')), 'the records of finished requests are deleted').toHaveLength(1);
  });

  it('is immediate on the target of a failover, if Ganeti wipes disks, and if either is unknown', async () => {
    for (const change of [
      () => configure('there'),
      () => configure('here', true),
      () => rmSync(`${home}/config.data`),
    ]) {
      change();
      expect(await request('Remove')).toMatch(/^lookup failed: .*does not answer/s);
    }
  });

  it('loses no data in a conversion with userspace access, and stops nothing else', async () => {
    const { admin, stop } = await serve({ socketPath: join(home, 'admin.sock') });
    try {
      await admin.request('createVolume', { body: { name: 'd', size: 2 ** 20 } });
      appendFileSync(join(home, 'archipelago/settings'), 'node /bin/false\n');
      const remove = vi.spyOn(admin.handlers, 'removeVolume');
      expect(await request('Export', 'userspace')).toBe('');
      expect(await request('Remove', 'userspace')).toMatch(/^Remove failed: .*the copy is EMPTY/s);
      expect(await request('Import', 'userspace')).toMatch(/^Import failed: .*no-device/);
      for (const name of ['Open', 'Shutdown', 'Open', 'Remove'])
        expect(await request(name, 'userspace'), name).toBe('');
      expect(remove).toHaveBeenCalledOnce();
    } finally {
      await stop();
    }
  });

  it('is immediate for a volume that is gone, and fails the open of one that cannot be mapped', async () => {
    const { admin, stop } = await serve({ socketPath: join(home, 'admin.sock') });
    try {
      expect(await request('Remove')).toMatch(/^lookup failed: .*there is no volume/s);
      await admin.request('createVolume', { body: { name: 'd', size: 2 ** 20 } });
      appendFileSync(join(home, 'archipelago/settings'), 'node /bin/false\n');
      expect(await request('Open')).toMatch(/^Open failed: .*volume map/s);
    } finally {
      await stop();
    }
  });
});
