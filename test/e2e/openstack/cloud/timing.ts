/**
 * Measures the time from the request for a volume from an image of 1 GiB until it is available. The peer is Cinder's RBD
 * driver with Glance's RBD store, in the same services and the same Ceph, with and without Cinder's image-volume cache.
 * The images have random data. The times are only reported; Cinder's log proves which path each backend has taken.
 */
import { beforeAll, expect, it } from 'vitest';
import type { OpenStackCloud } from './cloud.ts';
import { appendSettings, CREATE_RBD_POOLS, RBD_BACKEND } from './services.ts';

/** Each volume type, with its store in Glance. */
const STORES = { archipelago: 'archipelago', rbd: 'rbd', cached: 'rbd' };

const addPeer = (project: string, user: string) => `
${CREATE_RBD_POOLS}
${appendSettings('/etc/glance/glance-api.conf', {
  DEFAULT: { enabled_backends: 'archipelago:archipelago,rbd:rbd', show_image_direct_url: true },
  rbd: { rbd_store_ceph_conf: '/etc/ceph/ceph.conf', rbd_store_user: 'admin' },
})}
${appendSettings('/etc/cinder/cinder.conf', {
  DEFAULT: {
    enabled_backends: Object.keys(STORES).join(),
    cinder_internal_tenant_project_id: project,
    cinder_internal_tenant_user_id: user,
  },
  rbd: { ...RBD_BACKEND, volume_backend_name: 'rbd' },
  cached: { ...RBD_BACKEND, volume_backend_name: 'cached', image_volume_cache_enabled: true },
})}
  systemctl restart glance-api cinder-volume
  for name in ${Object.keys(STORES).join(' ')}; do openstack volume type create --property volume_backend_name=$name $name; done`;

function summarize([first, ...later]: readonly number[]): string {
  const median = later.toSorted((a, b) => a - b)[4];
  const [one, ten, middle] = [first, later.at(-1), median].map((seconds) => seconds!.toFixed(2));
  return `first ${one} s, tenth ${ten} s, median from the second ${middle} s`;
}

export function testTiming(getCloud: () => OpenStackCloud): void {
  beforeAll(async () => {
    const cloud = getCloud();
    const token = await cloud.openstack<{ project_id: string; user_id: string }>('token issue');
    await cloud.run(addPeer(token.project_id, token.user_id));
    await cloud.waitUntil('Cinder has the backends', '[ "$(cinder get-pools | grep -c -e @rbd -e @cached)" = 2 ]');
  });

  it.for([
    { format: 'raw', downloads: 0 },
    { format: 'qcow2', downloads: 11 },
  ])('of volumes from a $format image', async ({ format, downloads }, { annotate }) => {
    const cloud = getCloud();
    const countDownloads = async () =>
      Number(await cloud.run('grep -c "Image download" /var/log/cinder/*volume.log || true'));
    await cloud.createImageFile('timing.raw');
    await cloud.run(`qemu-img convert -f raw -O ${format} timing.raw timing.img`);
    const images: Record<string, string> = {};
    for (const store of new Set(Object.values(STORES))) {
      await cloud.run(`glance image-create --name ${format}-${store} --store ${store} \\
        --disk-format ${format} --container-format bare --file timing.img`);
      images[store] = (await cloud.openstack<{ id: string }>(`image show ${format}-${store}`)).id;
    }
    const before = await countDownloads();
    const pairs = Object.entries(STORES).map(([type, store]) => `${images[store]}:${type}`);
    const times: number[][] = JSON.parse(await cloud.run(`python3 /mnt/cloud/timing.py ${pairs.join(' ')}`));
    for (const [index, type] of Object.keys(STORES).entries()) await annotate(`${type}: ${summarize(times[index]!)}`);
    expect((await countDownloads()) - before).toBe(downloads);
  });
}
