/**
 * The maintainer scripts of the Debian package, on one host under real systemd. The tests are the steps of one history.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { blocksOf } from '../../../chaos/fixtures/manual.ts';
import { Ending } from '../../../chaos/process/ending.ts';
import { requireTools } from '../../support/tools.ts';
import { buildPackage, NEXT_VERSION, PACKAGE_TOOLS } from '../support/debian-package.ts';
import type { Host } from '../support/host.ts';
import { HOST_TOOLS, Hosts } from '../support/hosts.ts';
import { eventually } from '../support/wait.ts';

const NODE = 'archipelago@n1';
const FRONT = 'archipelago-front@n1';
const DATA = '/srv/archipelago-data';
const SETUP_MS = 8 * 60_000;

requireTools([...HOST_TOOLS, ...PACKAGE_TOOLS])('the Debian package on a host', () => {
  const ending = new Ending();
  let hosts: Hosts;
  let host: Host;
  let current: string;
  let next: string;

  const install = (file: string) => host.run(`dpkg --install /mnt/packages/${basename(file)} 2>&1`);
  const pidOf = (unit: string) => host.run(`systemctl show --property=MainPID --value ${unit}`);
  const runningVersion = async () => JSON.parse(await host.run('archipelago cluster status --json')).nodes[0].version;
  const owners = () => host.run(`stat --format='%u:%g %a %n' ${DATA} ${DATA}/n1 ${DATA}/n1/node.toml`);
  /** Fails unless the mounted volume completes a write and a read. */
  const useVolume = (text: string) =>
    host.run(`echo ${text} >/mnt/web/file; sync /mnt/web/file; dd if=/mnt/web/file iflag=direct status=none`);

  beforeAll(async () => {
    const packages = mkdtempSync(join(tmpdir(), 'packages-'));
    ending.add(() => rmSync(packages, { recursive: true }));
    current = await buildPackage(packages);
    next = await buildPackage(packages, NEXT_VERSION);
    hosts = await Hosts.create((step) => ending.add(step));
    host = await hosts.add({ directory: '/srv', nspawn: [`--bind-ro=${packages}:/mnt/packages`] });
  }, SETUP_MS);
  afterAll(() => ending.run());

  it('installs without a running systemd', async () => {
    await host.run(
      `unshare --mount sh -ec 'mount -t tmpfs tmpfs /run; dpkg --install /mnt/packages/${basename(current)}'`,
    );
    expect(await host.run('getent passwd archipelago')).toMatch(/^archipelago:x:\d{3}:\d{3}:.*nologin$/);
    expect(await host.run('command -v node npm g++ || true')).toBe('');
    expect(await host.run('archipelago --version')).toBe(basename(current).split('_')[1]);
  });

  it('starts and enables nothing, and warns of files that override it', async () => {
    await host.run('touch /usr/local/bin/archipelago /etc/systemd/system/archipelago@.service');
    const output = await install(current);
    await host.run('rm /usr/local/bin/archipelago /etc/systemd/system/archipelago@.service; systemctl daemon-reload');
    expect(output).toContain('/usr/local/bin/archipelago overrides');
    expect(output).toContain('/etc/systemd/system/archipelago@.service overrides');
    expect(
      await host.run(`systemctl list-units --no-legend 'archipelago*'; find /etc/systemd -name 'archipelago*'`),
    ).toBe('');
  });

  it('runs a node without a launcher process, and with a persistent compile cache', async () => {
    await host.run(`archipelago up --nodes 1 --detach; archipelago down; systemctl enable --now ${NODE}`);
    expect(
      await host.run(
        `cat /sys/fs/cgroup$(systemctl show --property=ControlGroup --value ${NODE})/cgroup.procs | wc -l`,
      ),
    ).toBe('1');
    await host.run('archipelago volume create web --size 100M; archipelago volume map web --mount /mnt/web');
    await host.run(`systemctl restart ${NODE}`);
    for (const cache of ['cli', 'nodes/n1'])
      expect(await host.run(`find /var/cache/archipelago/${cache} -type f -print -quit`)).not.toBe('');
  });

  it('restarts the node in an upgrade, and keeps the front, the mount and the owners', async () => {
    const before = { front: await pidOf(FRONT), owners: await owners() };
    expect(await install(next)).not.toContain('warning');
    expect(await host.state(NODE)).toBe('active');
    expect(await runningVersion()).toBe(NEXT_VERSION);
    expect({ front: await pidOf(FRONT), owners: await owners() }).toEqual(before);
    expect(await useVolume('upgraded')).toBe('upgraded');
  });

  it('obeys policy-rc.d, and the old node then starts no data process of the new version', async () => {
    const pid = await pidOf(NODE);
    await host.run(`printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d`);
    expect(await install(current)).toContain('policy-rc.d forbids');
    await host.run('rm /usr/sbin/policy-rc.d');
    expect(await pidOf(NODE)).toBe(pid);

    await host.run(`kill -KILL $(pgrep --parent ${await pidOf(FRONT)})`);
    expect(await useVolume('kept')).toBe('kept');
    expect(await pidOf(NODE)).not.toBe(pid);
    expect(await runningVersion()).not.toBe(NEXT_VERSION);
  });

  it('refuses a removal while a volume is mapped, also when only the front runs', async () => {
    expect(await host.try('dpkg --remove archipelago')).toMatchObject({
      status: 1,
      stderr: expect.stringContaining('node n1 has NBD clients'),
    });
    await host.run(`systemctl stop ${NODE}`);
    expect(await host.try('dpkg --remove archipelago')).toMatchObject({
      status: 1,
      stderr: expect.stringContaining('node n1 does not respond'),
    });
    await host.run(`systemctl start ${NODE}`);
    expect(await useVolume('kept')).toBe('kept');
  });

  it('stops an idle node in a removal, and keeps all data through a purge', async () => {
    await host.run('archipelago volume unmap web; dpkg --remove archipelago');
    expect([await host.state(NODE), await host.state(FRONT)]).toEqual(['inactive', 'inactive']);
    const checksums = () => host.run(`find ${DATA} -type f -print0 | sort -z | xargs -0 cksum`);
    const before = await checksums();
    await host.run('dpkg --purge archipelago; getent passwd archipelago');
    expect(await checksums()).toBe(before);
    expect(await host.run(`find /etc/systemd /usr/lib /usr/bin /var/cache -maxdepth 3 -name 'archipelago*'`)).toBe('');

    await install(next);
    expect(await host.state(NODE)).toBe('inactive');
    expect(
      await host.run(`systemctl start ${NODE}; archipelago volume map web --mount /mnt/web >&2; cat /mnt/web/file`),
    ).toBe('kept');
    await host.run('archipelago volume unmap web');
  });

  it('upgrades a node that waits for a quorum without waiting for it', async () => {
    await host.run(
      `systemctl stop ${FRONT}; rm -r ${DATA}; archipelago up --detach; archipelago down; ` +
        `systemctl start --no-block ${NODE}`,
    );
    await eventually(
      'the node responds',
      async () => (await host.try(`curl --fail --unix-socket ${DATA}/n1/admin.sock http://node/healthz`)).status === 0,
    );
    const pid = await pidOf(NODE);
    expect(await install(current)).toContain('was not serving before the upgrade');
    await eventually('the node has restarted', async () => ![pid, '0'].includes(await pidOf(NODE)));
    expect(await host.state(NODE)).toBe('activating');
  });

  it('replaces an npm installation as the manual says, and keeps the mount', async () => {
    await host.cutPower();
    host = await hosts.add({ npm: true, directory: '/srv', nspawn: [`--bind-ro=${dirname(next)}:/mnt/packages`] });
    await host.run(`cp /usr/local/lib/node_modules/archipelago/systemd/* /etc/systemd/system; cp /mnt/packages/${basename(next)} .
      archipelago up --nodes 1 --detach; archipelago down; systemctl enable --now ${NODE}
      archipelago volume create web --size 100M; archipelago volume map web --mount /mnt/web`);
    const before = { front: await pidOf(FRONT), owners: await owners() };
    const steps = blocksOf('docs/getting-started/installing.md', 'sh', 'Moving from npm').join('');
    // npm cannot uninstall the checkout, which is a read-only mount.
    const uninstall =
      'rm /usr/local/bin/{archipelago,vlmc}; mount -t tmpfs tmpfs /usr/local/lib/node_modules/archipelago';
    await host.run(steps.replace('npm uninstall --global archipelago', uninstall));
    expect(await runningVersion()).toBe(NEXT_VERSION);
    expect({ front: await pidOf(FRONT), owners: await owners() }).toEqual(before);
    expect(await host.run(`readlink -e /etc/systemd/system/multi-user.target.wants/${NODE}.service`)).toMatch(
      /^\/usr\/lib\/systemd/,
    );
    expect(await useVolume('moved')).toBe('moved');
  });
});
