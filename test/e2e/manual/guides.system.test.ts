/** Runs the guides from top to bottom on local clusters, with real clients, and checks what their commands achieve. */
import { appendFileSync, chmodSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect } from 'vitest';
import { blocksOf } from '../../../chaos/fixtures/manual.ts';
import { oneWriteBootSector, sectorOf } from '../../../chaos/process/qemu/guest.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { longOnly } from '../../support/long-only.ts';
import { requireTools } from '../../support/tools.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { startLibvirt } from '../support/libvirt.ts';
import { atTestEnd, LAUNCHER, run } from '../support/processes.ts';
import { follow, type Reader, startReader } from '../support/reader.ts';
import { eventually } from '../support/wait.ts';

const DOMAIN = `<domain type='qemu'>
  <name>guest1</name>
  <memory unit='MiB'>16</memory>
  <os><type arch='x86_64' machine='pc'>hvm</type></os>
  <features><acpi/></features>
</domain>`;

const configOf = (cluster: Cluster) => join(cluster.directory, 'n1', 'node.toml');
const addressOf = (cluster: Cluster) => loadConfig(configOf(cluster)).objects!.host;

/** Restarts n1 with the configuration that a section shows. */
async function configure(cluster: Cluster, page: string, section: string): Promise<void> {
  const [lines] = blocksOf(page, 'toml', section);
  appendFileSync(configOf(cluster), `\n${lines!.replace('10.0.0.1', addressOf(cluster))}`);
  await cluster.terminate('n1');
  await cluster.up();
}

/** The images that the guides ask their reader to bring. */
async function writeImages(reader: Reader): Promise<void> {
  writeFileSync(join(reader.home, 'debian.raw'), oneWriteBootSector());
  await reader.type(`
    truncate -s 64M debian.raw
    qemu-io -f raw -c 'write -P 1 4M 28M' debian.raw
    qemu-img convert -f raw -O qcow2 debian.raw debian.qcow2`);
}

function unmapAtEnd({ home }: Reader, ...volumes: readonly string[]): void {
  const options = { directory: home, environment: { ARCHIPELAGO_MAPPED: join(home, '.mapped') } };
  for (const name of volumes) atTestEnd(() => run(process.execPath, [LAUNCHER, 'volume', 'unmap', name], options));
}

requireTools(['root', 'qemu-img', 'qemu-io', 'perl', 'losetup', 'mke2fs'])('the guide to volumes', () => {
  daemonTest('copies, limits and mounts volumes', async () => {
    const reader = startReader(await startCluster({ nodes: 1 }));
    const { home } = reader;
    unmapAtEnd(reader, 'web', 'web@monday');
    await writeImages(reader);
    await follow(reader, 'docs/guides/volumes.md', {
      replace: { '/srv/web': join(home, 'web'), '/mnt/monday': join(home, 'monday') },
      before: { 'unmap web@monday': () => reader.type('test -d monday/lost+found') },
    });
    await reader.type(`qemu-io -f raw -c 'read -P 1 0 8M' "$(archipelago volume uri disk2)"`);
  });
});

const HYPERVISOR_TOOLS = ['root', 'setpriv', 'libvirtd', 'virsh', 'qemu-system-x86_64', 'qemu-img', 'qemu-io'];

requireTools([...HYPERVISOR_TOOLS, 'jq', 'openssl', 'nbdinfo', 'perl', 'losetup'])(
  'the guide to virtual machines',
  () => {
    daemonTest('boots a clone with QEMU and with libvirt, also from a device, and serves it over TLS', async () => {
      const page = 'docs/guides/virtual-machines.md';
      const cluster = await startCluster({ nodes: 3 });
      const reader = startReader(cluster);
      unmapAtEnd(reader, 'guest1');
      await writeImages(reader);
      for (let path = cluster.node('n1').nbdSocket; path !== tmpdir(); path = dirname(path)) chmodSync(path, 0o777);
      const { uri, virsh } = await startLibvirt(reader.home, 1);
      await reader.type(`export LIBVIRT_DEFAULT_URI='${uri}'; echo "${DOMAIN}" > domain.xml; virsh define domain.xml`);
      await follow(reader, page, {
        replace: {
          '10.0.0.1': addressOf(cluster),
          '/etc/pki/nbd': join(reader.home, 'host7'),
          // The guide says so for Debian 12's libvirt.
          'libvirt --guest': 'libvirt --pinned',
        },
        before: {
          'volume migrate': () =>
            eventually('the guest powers off', async () => (await virsh('domstate', 'guest1')).includes('shut off')),
          'access grant': async () => {
            await reader.type('cp n1/* archipelago-data/n1/');
            await configure(cluster, page, 'NBD over TLS');
          },
          'access revoke': () =>
            reader.type(`qemu-io --object tls-creds-x509,id=tls0,endpoint=client,dir=host7 \\
            -c 'write 1M 4k' "json:$(cat disk.json)"`),
        },
      });
      await reader.type('qemu-img dd -f raw bs=512 count=4 if="$(archipelago volume uri guest1)" of=start.raw');
      const afterThreeBoots = Buffer.concat([oneWriteBootSector(), ...[1, 2, 3].map(sectorOf)]);
      expect(readFileSync(join(reader.home, 'start.raw'))).toEqual(afterThreeBoots);
    });
  },
);

requireTools(['qemu-img', 'qemu-io', 'jq', 'swift'])('the guide to data protection', () => {
  daemonTest('leaves backups that restore, in a directory and in a bucket', async () => {
    const reader = startReader(await startCluster({ nodes: 1 }));
    await reader.type(`
      eval "$(archipelago account create offsite | grep '^export ')"
      test -n "$AWS_ENDPOINT_URL"
      swift post backups
      archipelago backup init s3://backups/site1`);
    await follow(reader, 'docs/guides/data-protection.md', {
      // No scheduled run may fall into the test.
      replace: { '/mnt/backups': join(reader.home, 'backups'), '@hourly': '@yearly', '30 2 * * *': '30 2 1 1 *' },
    });
    await reader.type(`
      qemu-io -f raw -c 'write -P 7 0 64k' db.raw
      for target in 'backups-site --key-file backup.key' s3://backups/site1; do
        id=$(archipelago backup ls db --from $target --json | jq -r last.id)
        archipelago backup restore $id copy-$id --from $target
        qemu-img compare db.raw "$(archipelago volume uri copy-$id)"
      done`);
  });
});

requireTools(['aws', 'swift', 'rclone', 'curl', 'qemu-img', 'qemu-io'])('the guide to objects', () => {
  daemonTest('serves the same objects to S3, Swift and volumes', async () => {
    const reader = startReader(await startCluster({ nodes: 1 }));
    await writeImages(reader);
    const useMemberKey = () =>
      reader.type(`(
        eval "$(archipelago account s3 acme:app | grep '^export ')"
        aws s3 ls s3://reports
        aws s3 ls s3://images # fails
      )`);
    await follow(reader, 'docs/guides/objects.md', { before: { '--read-acl': useMemberKey } });
    await reader.type('cmp debian.raw monday.raw; cmp report.txt reports/report.txt');
  });
});

longOnly(requireTools(['rclone']))('the guide to sync and sharing', () => {
  daemonTest('brings a folder to another account', async () => {
    const reader = startReader(await startCluster({ nodes: 1 }));
    await follow(reader, 'docs/guides/sync-and-sharing.md', {
      replace: {
        'https://objects.example.org': '$(dirname $(dirname $ST_AUTH))',
        YOUR_KEY: '$ST_KEY',
        PARTNER_KEY: '$(eval "$partner"; echo $ST_KEY)',
      },
      before: {
        'rclone bisync': () =>
          reader.type(
            'diff -r notes restored; test -s received/plan.txt; rclone check received lab:team/drafts/partner',
          ),
      },
    });
    await reader.type('diff -r notes from-lab');
  });
});

requireTools(['openssl'])('the guide to security', () => {
  daemonTest('gives a token remote access, and revokes it', async () => {
    const page = 'docs/guides/security.md';
    const cluster = await startCluster({ nodes: 1 });
    const [reader, address] = [startReader(cluster), addressOf(cluster)];
    await reader.type(`
      openssl req -x509 -newkey ed25519 -noenc -subj /CN=n1 -addext subjectAltName=IP:${address} \\
        -keyout archipelago-data/n1/admin-key.pem -out ca-cert.pem
      cp ca-cert.pem archipelago-data/n1/admin-cert.pem`);
    await configure(cluster, page, 'Remote CLI');
    await follow(reader, page, { replace: { '10.0.0.1': address } });
    expect(await reader.type(`ARCHIPELAGO_URL=https://${address}:7003 archipelago whoami # fails`)).toContain('token');
  });
});
