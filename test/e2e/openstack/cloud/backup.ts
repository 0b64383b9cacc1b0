/**
 * A backup above the default quota of a project's account, with the guide's settings. The volume is almost empty, and
 * the backup is not compressed: a quota counts its objects in full, although the store keeps their zeros only once.
 */
import { expect, it } from 'vitest';
import type { OpenStackCloud } from './cloud.ts';
import { appendSettings } from './services.ts';

const SIZE_GIB = 11;

export function testBackup(getCloud: () => OpenStackCloud): void {
  it(`stores and restores ${SIZE_GIB} GiB`, async ({ annotate }) => {
    const cloud = getCloud();
    const compressWith = async (algorithm: string) => {
      await cloud.run(
        appendSettings('/etc/cinder/cinder.conf', { DEFAULT: { backup_compression_algorithm: algorithm } }),
      );
      await cloud.run('systemctl restart cinder-backup');
    };
    const settle = async (kind: string, name: string) => {
      const status = `openstack ${kind} show ${name} -f value -c status`;
      expect(await cloud.run(`until ${status} | grep -E '^(available|error)'; do sleep 5; done`)).toBe('available');
    };
    const create = async (name: string) => {
      const { id } = await cloud.openstack<{ id: string }>(`volume create --size ${SIZE_GIB} ${name}`);
      await settle('volume', name);
      return id;
    };
    const uriOf = (id: string) => `"$(archipelago volume uri volume-${id})"`;

    await compressWith('none');
    const [source, target] = [await create('large'), await create('restored')];
    await cloud.run(`qemu-io -f raw -c 'write -P 1 0 1M' -c 'write -P 2 ${SIZE_GIB * 1024 - 1}M 1M' ${uriOf(source)}
      qemu-io -f raw -c 'write -P 3 5G 1M' ${uriOf(target)}
      openstack volume backup create --name large large`);
    await settle('volume backup', 'large');
    const { usedBytes } = await cloud.get<{ usedBytes: number }>('accounts/cinder-backup/quota');
    await annotate(`the account has ${usedBytes} bytes`);
    expect(usedBytes).toBeGreaterThan(SIZE_GIB * 2 ** 30);
    await cloud.run('cinder backup-restore --volume restored large');
    await settle('volume backup', 'large');
    await cloud.run(`qemu-img compare -f raw -F raw ${uriOf(source)} ${uriOf(target)}`);

    await settle('volume', target);
    await cloud.run(`openstack volume backup delete large; openstack volume delete ${source} ${target}`);
    await cloud.waitUntil('the backup is gone', '! openstack volume backup show large');
    await compressWith('zstd');
  });
}
