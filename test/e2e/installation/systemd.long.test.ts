/** The units and the udev rule under real systemd. */
import { dirname } from 'node:path';
import { expect, it } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { waitFor } from '../../support/wait.ts';
import type { Host } from '../support/host.ts';
import { HOST_TOOLS, Hosts } from '../support/hosts.ts';

const INSTALLED = '/usr/local/lib/node_modules/archipelago';

/** A root installation by npm. */
async function hostWithCluster(nodes: number): Promise<Host> {
  const host = await (await Hosts.create()).add({ npm: true, directory: '/srv' });
  await host.run(`
    cp ${INSTALLED}/systemd/* /etc/systemd/system; systemctl daemon-reload
    archipelago up --nodes ${nodes} --detach; archipelago down`);
  return host;
}

/**
 * Runs until the shutdown has begun and systemd has stopped everything else that it can. A node that does not wait for
 * it has stopped by then.
 */
const UNTIL_LAST =
  'until journalctl --unit=archipelago-host --output=cat | grep -q "Waiting for.*$1" || ! systemctl is-active ' +
  '--quiet archipelago@n1; do sleep 0.2; done';

requireTools(HOST_TOOLS)('a host with systemd', () => {
  it('keeps a mount through restarts of the node, and loses no closed file in a shutdown', async () => {
    const host = await hostWithCluster(1);
    // No retry: the node serves when its start returns.
    await host.run(`
      systemctl enable --now archipelago@n1
      archipelago volume create web-root --size 64M
      archipelago volume create pod --size 512M
      systemctl enable --now archipelago-map@web-root`);
    const show = (property: string, units: string) => host.run(`systemctl show --value -p ${property} ${units}`);
    expect((await show('ControlGroup', 'archipelago{,-front}@n1')).split(/\n+/).map(dirname)).toEqual([
      '/archipelago.slice',
      '/archipelago.slice',
    ]);
    expect(await show('CPUWeight', 'archipelago.slice')).toBe('1000');
    const mount = () =>
      host.run(
        'grep " /srv/web-root " /proc/self/mountinfo; systemctl show --property=InvocationID archipelago-map@web-root',
      );
    const before = await mount();
    await host.run('systemctl restart archipelago@n1; echo restarted >web-root/restarted');
    await host.run('systemctl stop archipelago-host');
    expect(await mount()).toBe(before);

    await host.run(`
      systemctl start archipelago-host
      archipelago volume map pod --mount /srv/pod --fs xfs
      cat >last <<'END'
${UNTIL_LAST}
echo "$1" >"/srv/web-root/$1"
END
      # Two services with no dependency on the node, of which one stops after the other.
      systemd-run --unit=database --property=RequiresMountsFor=/srv/web-root --property='ExecStop=/bin/sh /srv/last database' sleep infinity
      systemd-run --unit=application --property=After=database.service --property='ExecStop=/bin/sh /srv/last application' sleep infinity
      # Processes that outlive their units: one with its working directory on a volume, and a container with its own mounts.
      cat >stray <<'END'
trap 'echo "$1" >"/srv/pod/$1"; kill $!; exit' TERM
sleep infinity &
touch "/srv/$1.started"
wait
END
      systemd-run --property=KillMode=none --working-directory=/srv/pod sh /srv/stray stray
      systemd-run --property=KillMode=none unshare --mount sh /srv/stray container`);
    await waitFor(() => host.run('test -e stray.started; test -e container.started'));
    await host.shutDown();

    await host.boot();
    await host.run('systemctl start archipelago@n1');
    expect(JSON.parse(await host.run('archipelago volume info pod --json')), 'another host may mount it').toMatchObject(
      { hold: { mode: null } },
    );
    await host.run('systemctl start archipelago-map@web-root; archipelago volume map pod --mount /srv/pod');
    expect(await host.run('journalctl --unit=archipelago-host --output=cat')).toContain('Unmapped 2 of 2 volumes.');
    const files = await host.run('cat web-root/{restarted,application,database} pod/{stray,container}');
    expect(files.split('\n')).toEqual(['restarted', 'application', 'database', 'stray', 'container']);

    await host.run('systemctl stop archipelago-map@web-root');
    expect(JSON.parse(await host.run('archipelago volume mapped --json'))).toMatchObject([{ name: 'pod' }]);

    const probe = () =>
      host.run(
        'udevadm test --action=change "/sys/block/$(basename "$(findmnt --noheadings --output SOURCE /srv/pod)")"',
      );
    await host.run(`cp ${INSTALLED}/udev/*.rules /etc/udev/rules.d`);
    expect(await probe(), 'udev does not probe a volume').not.toContain('ID_FS_TYPE');
    await host.run('rm /etc/udev/rules.d/*');
    expect(await probe(), 'without the rule').toContain('ID_FS_TYPE=xfs');
  });

  it('shuts down while devices wait for a missing node, and logs their loss', async () => {
    const host = await hostWithCluster(1);
    await host.run(`
      systemctl start archipelago@n1
      archipelago volume create web --size 64M
      archipelago volume map web --mount /srv/web
      echo synced | dd of=web/synced conv=fsync
      device=$(archipelago volume map first)
      systemctl stop archipelago@n1 archipelago-front@n1
      # Without an end of the wait, this unit would never stop.
      systemd-run --property=TimeoutStopSec=infinity dd if=/dev/urandom of=/srv/web/unsynced bs=1M count=4 conv=fsync
      systemd-run --property=KillMode=none dd if=/dev/urandom of=$device bs=1M count=4
      until [ "$(archipelago volume mapped | grep -c WAITING)" = 2 ]; do sleep 0.2; done`);
    await host.shutDown();

    await host.boot();
    const log = await host.run('journalctl --unit=archipelago-host --output=cat');
    for (const name of ['web', 'first']) expect(log).toContain(`'${name}' has waited for 90 s`);
    expect(log).toMatch(/Unmapped 2 of 2 volumes. Writes to .* were lost.*Failed with result/s);
    await host.run('systemctl start archipelago@n1; archipelago volume map web --mount /srv/web');
    expect(await host.run('cat web/synced')).toBe('synced');
  });

  it('gives the same device to a `volume map` that races with another', async () => {
    const host = await hostWithCluster(1);
    const device = await host.run('systemctl start archipelago@n1; archipelago volume map first');
    const { id } = JSON.parse(await host.run('archipelago volume info first --json')) as { id: string };
    // Without the record, the state is that of a first command whose scope exists and whose device is not ready yet.
    const second = await host.run(`
      mv /run/archipelago/mapped/${id} record
      archipelago volume map first &
      while kill -0 $! && [ "$(journalctl --output=cat | grep -c '^Started archipelago-device-${id}[-.]')" -lt 2 ]; do sleep 0.1; done
      mv record /run/archipelago/mapped/${id}
      wait $!`);
    expect(second).toBe(device);
  });

  it('allows login and responds on the admin socket while its node waits for a quorum', async () => {
    const host = await hostWithCluster(3);
    await host.run('systemctl enable archipelago@n1 archipelago-map@first');
    await host.reboot();
    await waitFor(async () =>
      expect(await host.run('systemctl show --value --property=StatusText archipelago@n1')).toMatch(
        /^Waiting for a quorum/,
      ),
    );
    await host.run('archipelago cluster status --node n1');
    const states = () =>
      Promise.all(['systemd-user-sessions', 'archipelago-front@n1', 'archipelago@n1'].map((unit) => host.state(unit)));
    expect(await states()).toEqual(['active', 'active', 'activating']);
    expect(await host.run('systemctl show --value --property=TimeoutStartUSec archipelago@n1')).toBe('infinity');

    await host.run('systemctl start archipelago@n2 archipelago-map@first; mountpoint first');
    expect(await states()).toEqual(['active', 'active', 'active']);
  });
});
