/**
 * The boot and the shutdown of a Proxmox VE host, under real systemd. Small units with Proxmox's names record whether
 * they can use a volume. The tests are the steps of one history.
 */
import { basename } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Ending } from '../../../chaos/process/ending.ts';
import type { Finding } from '../../../src/api/host/doctor.ts';
import { requireTools } from '../../support/tools.ts';
import { buildSmallPackage } from '../support/debian-package.ts';
import type { Host } from '../support/host.ts';
import { SETUP_TOOLS, usePackage } from '../support/host-setup.ts';
import { Hosts } from '../support/hosts.ts';
import { eventually } from '../support/wait.ts';

const NODE = 'archipelago@n1';
const WAIT = 'archipelago-proxmox';
const UNITS = '/etc/systemd/system';
const SETUP_MS = 8 * 60_000;

/** The pause lets a shutdown sequence that does not wait take the volumes away. */
const guestUnit = (order: string) => `[Unit]
${order}
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/usr/bin/use-volume %N start
ExecStop=/bin/sleep 3
ExecStop=/usr/bin/use-volume %N stop
[Install]
WantedBy=multi-user.target
`;

const USE_VOLUME = `#!/bin/sh
uri='nbd+unix:///disk?socket=/run/archipelago/nbd.sock'
if systemctl -q is-active ${NODE} && qemu-io -f raw -c 'write 0 4k' -c flush "$uri"; then result=ok; else result=failed; fi
echo "$* $result" >>/var/log/guests
`;

/** Like pve-container@, it and its slice have no default dependencies, so only pve-guests stops it. */
const CONTAINER = `[Unit]
DefaultDependencies=no
[Service]
WorkingDirectory=/mnt/container
ExecStart=/bin/sleep infinity
ExecStop=/bin/sh -c 'kill -0 "$$MAINPID" && touch file && sync file && echo container stop ok >>/var/log/guests'
`;

requireTools(SETUP_TOOLS)('a Proxmox VE host', () => {
  const packagedHost = usePackage();
  const ending = new Ending();
  let host: Host;
  let proxmox: string;

  const takeLog = async () => (await host.run('cat /var/log/guests; : >/var/log/guests')).split('\n');
  const invocations = (...units: string[]) => host.run(`systemctl show --property=InvocationID ${units.join(' ')}`);
  const dropIn = (unit: string, setting: string) =>
    host.run(
      `mkdir -p ${UNITS}/${unit}.service.d; printf '[Service]\\n%s\\n' '${setting}' >${UNITS}/${unit}.service.d/test.conf`,
    );

  beforeAll(async () => {
    const hosts = await Hosts.create((step) => ending.add(step));
    const directory = hosts.directory('proxmox');
    const file = await buildSmallPackage(directory, 'proxmox', '9', (tree) => {
      tree.write('usr/share/perl5/PVE/Storage.pm', 'sub PVE::Storage::Plugin::lookup {}\n1;\n');
      tree.write('usr/bin/use-volume', USE_VOLUME, 0o755);
      tree.write('usr/sbin/pvesm', "#!/bin/sh\necho 'tank archipelago active 1 0 1 0%'\n", 0o755);
      tree.write('lib/systemd/system/pve-ha-lrm.service', guestUnit(''));
      tree.write(
        'lib/systemd/system/pve-guests.service',
        `${guestUnit('After=pve-ha-lrm.service')}[Service]\nExecStop=/bin/systemctl stop pve-container@100\n`,
      );
      tree.write('lib/systemd/system/pve-container@.service', CONTAINER);
      tree.write('lib/systemd/system/system-pve\\x2dcontainer.slice', '[Unit]\nDefaultDependencies=no\n');
    });
    proxmox = `/mnt/proxmox/${basename(file)}`;
    host = await packagedHost(hosts, { directory: '/srv', nspawn: [`--bind-ro=${directory}:/mnt/proxmox`] });
  }, SETUP_MS);
  afterAll(() => ending.run());

  it('gets the plugin only with Proxmox, and without a restart of its node', async () => {
    await host.run(`archipelago cluster init --listen 10.0.0.1 --store-directory /srv/store
      archipelago volume create disk --size 8M; test ! -e /usr/share/perl5/PVE`);
    expect(await host.state(WAIT)).toBe('inactive');
    const before = await invocations(NODE);
    await host.run(`apt-get install -y ${proxmox}; systemctl enable --now pve-guests pve-ha-lrm
      runuser -u www-data -- cat /usr/share/perl5/PVE/Storage/Custom/{ArchipelagoPlugin.pm,Archipelago/*.pm}`);
    expect(await invocations(NODE)).toBe(before);
    await takeLog();
  });

  it('stops its guests before the node, and starts them after it', async () => {
    await host.run(`archipelago volume create root --size 64M; archipelago volume map root --mount /mnt/container
      systemctl start pve-container@100`);
    await dropIn(NODE, 'ExecStartPre=/bin/sleep 3');
    await host.reboot();
    expect(await takeLog()).toEqual([
      'pve-guests stop ok',
      'container stop ok',
      'pve-ha-lrm stop ok',
      'pve-ha-lrm start ok',
      'pve-guests start ok',
    ]);
  });

  it('keeps its guests through a restart and an upgrade of the node', async () => {
    const before = await invocations('pve-guests', 'pve-ha-lrm');
    await host.run('systemctl restart archipelago-front@n1; dpkg --install /var/packages/archipelago_*.deb');
    expect(await invocations('pve-guests', 'pve-ha-lrm')).toBe(before);
  });

  it('has a doctor that detects a masked unit', async () => {
    const doctor = async () => {
      const { findings } = JSON.parse((await host.try('archipelago doctor --json')).stdout) as { findings: Finding[] };
      return findings.filter(({ check }) => check === 'proxmox');
    };
    await host.run(`mkdir -p /etc/pve/nodes/host1/qemu-server; ln -s nodes/host1 /etc/pve/local
      echo 'archipelago: tank' >/etc/pve/storage.cfg; systemctl mask ${WAIT}`);
    const findings = await doctor();
    expect(findings).toMatchObject([{ finding: expect.stringContaining('is not ordered before') }]);
    await host.run(/`(.*)`/.exec(findings[0]!.remedy)![1]!);
    expect(await doctor()).toEqual([]);
  });

  it.each([
    ['never becomes ready', 'ExecStartPre=/bin/sleep infinity'],
    ['keeps failing', 'ExecStartPre=/bin/false'],
  ])('starts its guests after the time limit if the node %s', async (_, setting) => {
    await dropIn(NODE, setting);
    await dropIn(WAIT, 'Environment=WAIT_SECONDS=3');
    await host.reboot();
    expect((await takeLog()).slice(-2)).toEqual(['pve-ha-lrm start failed', 'pve-guests start failed']);
    expect(await host.run(`journalctl --boot --priority=warning --identifier=${WAIT}`)).toContain(
      'not ready after 3 s',
    );
  });

  it('counts no time while Proxmox has no quorum', async () => {
    await dropIn(NODE, 'ExecStartPre=/bin/sleep infinity');
    await dropIn(WAIT, 'Environment=WAIT_SECONDS=1');
    // Only Proxmox's file system has read-only links.
    await host.run(`systemctl daemon-reload; systemctl stop pve-guests ${WAIT} ${NODE}
      rm /etc/pve/local; mkdir -m 555 /etc/pve/local; systemctl start --no-block ${NODE} ${WAIT} pve-guests`);
    const pauses = new Set<string>();
    await eventually('the unit has paused more often than its limit allows', async () => {
      const { stdout } = await host.try(`pgrep --parent $(systemctl show -P MainPID ${WAIT}) --exact sleep`);
      if (stdout !== '') pauses.add(stdout);
      return pauses.size >= 3;
    });
    expect(await host.state('pve-guests')).toBe('inactive');
    await host.run('chmod 755 /etc/pve/local; systemctl start pve-guests');
  });

  it('does not delay pve-ha-lrm after the boot', async () => {
    await dropIn(WAIT, 'Environment=WAIT_SECONDS=100000');
    await host.run(`systemctl daemon-reload; systemctl restart ${WAIT} pve-ha-lrm`);
    expect(await host.state(NODE)).toBe('activating');
  });

  it('does not wait without a node', async () => {
    await host.run(`systemctl disable ${NODE}`);
    await host.reboot();
    expect([await host.state('pve-guests'), await host.state(WAIT)]).toEqual(['active', 'inactive']);
  });
});
