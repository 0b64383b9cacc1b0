/**
 * `cluster init`, `cluster join` and the confinement of docs/reference/hosts.md, on packaged hosts under real systemd
 * with a directory as the store.
 */
import { expect, it } from 'vitest';
import type { ClusterView } from '../../../src/api/admin.ts';
import { requireTools } from '../../support/tools.ts';
import type { Host } from '../support/host.ts';
import { processUsers, qemuIo, refusal, refused, SETUP_TOOLS, usePackage } from '../support/host-setup.ts';
import { Hosts } from '../support/hosts.ts';

const SHARED = '/mnt/shared 100%';
const STORE = `${SHARED}/store`;
const INIT = `archipelago cluster init --listen 10.0.0.1 --store-directory '${STORE}'`;
const JOIN = 'archipelago cluster join - --name n2 --listen 10.0.0.2 <token';
const TIMEOUT_MS = 20 * 60_000;

const sharing = (hosts: Hosts) => ({ nspawn: [`--bind=${hosts.directory('shared')}:${SHARED}`] });
const status = async (host: Host) => JSON.parse(await host.run('archipelago cluster status --json')) as ClusterView;
const invite = (host: Host) => host.run('ssh 10.0.0.1 archipelago cluster invite | fold >token');
const filesOfRoot = (host: Host) => host.run(`find /srv/archipelago-data/* '${STORE}' -ignore_readdir_race -user root`);

requireTools(SETUP_TOOLS)('setting up a packaged host', () => {
  const packagedHost = usePackage();

  it('init refuses what cannot work, and changes nothing', { timeout: TIMEOUT_MS }, async () => {
    const host = await packagedHost(await Hosts.create());
    const init = (store: string, more = '--listen 10.0.0.1') =>
      refusal(host, `archipelago cluster init --store-directory ${store} ${more}`);
    expect(await refusal(host, 'archipelago volume ls')).toEqual(
      refused('unavailable', 'found no running node', 'archipelago cluster init'),
    );
    expect(await refusal(host, `runuser -u nobody -- ${INIT}`)).toEqual(refused('forbidden', 'needs root', 'sudo'));
    expect(
      await refusal(host, `unshare --mount sh -c 'mount -t tmpfs none /run/systemd; exec "$@"' sh ${INIT}`),
    ).toEqual(refused('unavailable', 'needs systemd', 'archipelago up'));
    expect(await init('/srv/store', '--listen 10.0.0.9')).toEqual(
      refused('invalid-argument', 'not an address of this host'),
    );
    expect(await init('/srv/store', '--listen 10.0.0.1:21')).toEqual(
      refused('in-use', "port 22 of 10.0.0.1 ('dataListen')"),
    );
    expect(await init('/srv/store', '--listen 10.0.0.1 --objects 10.0.0.1:80')).toEqual(
      refused('invalid-argument', 'without TLS', '--objects-cert'),
    );
    expect(await init('/srv')).toEqual(refused('invalid-argument', 'overlaps'));
    expect(await init('~/new/store')).toEqual(refused('forbidden', 'cannot enter /root'));
    await host.run(
      'test ! -e ~/new; mkdir /srv/used /srv/empty; touch /srv/used/photo; install -m 600 /dev/null /srv/key.pem',
    );
    expect(await init('/srv/used')).toEqual(refused('conflict', 'is not empty: it has photo'));
    expect(
      await init(
        '/srv/empty',
        '--listen 10.0.0.1 --objects 10.0.0.1:443 --objects-cert /etc/hostname --objects-key /srv/key.pem',
      ),
    ).toEqual(
      refused(
        'forbidden',
        'the user archipelago cannot read /srv/key.pem',
        'chgrp archipelago /srv/key.pem && chmod 640 /srv/key.pem',
      ),
    );
    await host.run(
      'archipelago up --nodes 1 --data /var/tmp/old --store-directory /srv/old --detach; ' +
        'archipelago down --data /var/tmp/old',
    );
    expect(await init('/srv/old')).toEqual(refused('conflict', 'already holds the store of a cluster', 'cluster join'));

    await host.run(
      'mkdir -pm 700 /var/disk/lost+found; mkdir /var/tmp/later; ' +
        "echo '/var/disk /var/tmp/later none bind,noauto' >>/etc/fstab; systemctl daemon-reload",
    );
    expect(await init('/var/tmp/later/store')).toEqual(refused('unavailable', '/var/tmp/later is a mount point'));
    await expect(host.run('archipelago backup init /var/tmp/later/backups')).rejects.toThrow('is not mounted');
    expect(await host.run('ls -A /var/tmp/later')).toBe('');
    await host.run(
      'mount /var/tmp/later; umask 077; archipelago cluster init --listen 10.0.0.1 --store-directory /var/tmp/later',
    );
    await host.reboot();
    await host.run(
      'systemctl start archipelago@n1; mountpoint /var/tmp/later; archipelago volume create disk --size 1M; ' +
        'archipelago gc run',
    );
    await qemuIo(host, 'disk', 'write -P 5 0 1M', 'flush');
    expect((await status(host)).store.usedBytes).toBeGreaterThan(0);
  });

  it('a confined node serves guests, mounts, images and objects', { timeout: TIMEOUT_MS }, async () => {
    const host = await packagedHost(await Hosts.create());
    await host.run(`cd /etc; openssl req -x509 -newkey ed25519 -nodes -subj /CN=host1 -addext subjectAltName=IP:10.0.0.1 -keyout key.pem -out cert.pem
      chown archipelago key.pem
      archipelago cluster init --listen 10.0.0.1 --store-directory /home --objects 10.0.0.1:443 --objects-cert cert.pem --objects-key key.pem --files 10.0.0.1:444`);
    const { level, latestLevel } = await status(host);
    expect(level).toBe(latestLevel);
    for (const unit of ['archipelago@n1', 'archipelago-front@n1'])
      await host.run(`systemd-analyze security --threshold=40 ${unit}.service`);

    const { key } = JSON.parse(await host.run('archipelago account create demo --json')) as { key: string };
    await host.run(`qemu-img create -f qcow2 disk.qcow2 8M; qemu-io -c 'write -P 7 0 1M' disk.qcow2
      fetch() { curl --silent --show-error --fail --retry 100 --retry-delay 1 --retry-connrefused --cacert /etc/cert.pem "$@"; }
      token=$(fetch --output /dev/null --write-out '%header{x-auth-token}' -H 'X-Auth-User: demo:admin' -H 'X-Auth-Key: ${key}' https://10.0.0.1/auth/v1.0)
      fetch -X PUT -H "X-Auth-Token: $token" https://10.0.0.1/v1/AUTH_demo/images
      fetch -T disk.qcow2 -H "X-Auth-Token: $token" https://10.0.0.1/v1/AUTH_demo/images/
      fetch --output page.html https://10.0.0.1:444/; grep -q main.js page.html
      fetch -H "X-Auth-Token: $token" https://10.0.0.1:444/v1/AUTH_demo/images/disk.qcow2 | cmp - disk.qcow2
      archipelago volume clone object:/demo/images/disk.qcow2 cloned
      archipelago volume import disk.qcow2 imported`);
    for (const volume of ['cloned', 'imported']) await qemuIo(host, volume, 'read -P 7 0 1M');
    expect(await processUsers(host, 'n1')).toBe('archipelago');
    expect(
      await host.run(`ps -eLo tid,nice,unit:60 | awk '$2 < 0 && $3 ~ /^archipelago/ { print $1 }'`),
      'only the thread that runs Raft has a raised priority',
    ).toBe(await host.run('systemctl show --value --property=MainPID archipelago@n1'));
    expect(await host.run('cd /usr; vlmc list')).toContain('imported');
    expect(await host.run('cd /usr; archipelago ganeti install --dir /tmp/providers')).toContain(
      '/srv/archipelago-data/n1/admin.sock',
    );

    await host.run('useradd --system libvirt-qemu');
    const asQemu = (uri: string) => host.try(`runuser -u libvirt-qemu -- qemu-io -f raw -c 'read -P 7 0 1M' "${uri}"`);
    const uri = await host.run('archipelago volume uri imported');
    expect((await asQemu(uri)).stderr).toContain('Permission denied');
    expect(await refusal(host, 'runuser -u libvirt-qemu -- archipelago volume ls')).toEqual(
      refused('forbidden', 'no permission', 'sudo'),
    );
    await host.run('usermod --append --groups archipelago libvirt-qemu');
    expect((await asQemu(uri)).status).toBe(0);

    await host.run(`archipelago volume create web --size 64M; mkdir /srv/web; mke2fs -q -t ext4 "$(archipelago volume map web --json | grep -o '/dev/[a-z0-9]*')"
      archipelago volume unmap web; systemctl start archipelago-map@web; echo kept >/srv/web/file; sync /srv/web/file
      systemctl restart archipelago@n1; echo more >>/srv/web/file; sync /srv/web/file
      systemctl restart archipelago-front@n1 archipelago@n1; echo last >>/srv/web/file; sync /srv/web/file`);
    expect(await host.run('stat -c "%U %a" /run/archipelago/mapped /srv/web/file')).toBe('root 700\nroot 644');

    expect(await host.run('systemctl stop archipelago-map@web; ls /srv/web; archipelago volume rm web')).toMatch(
      /^Removed .* archipelago trash restore id:/,
    );
    expect(await host.run('archipelago trash retention')).toContain('for 24h');
    await host.run(`install -d -o archipelago -g archipelago -m 0700 /mnt/backups
      archipelago volume label imported tier=gold
      archipelago backup init /mnt/backups
      archipelago schedule create nightly --label tier=gold --cron @yearly --keep 1 --to /mnt/backups
      archipelago backup create cloned --to /mnt/backups; archipelago schedule run nightly`);
    const [, scheduled] = JSON.parse(await host.run('archipelago backup ls --from /mnt/backups --json'));
    await host.run(`archipelago backup restore ${scheduled.id} restored --from /mnt/backups`);
    await qemuIo(host, 'restored', 'read -P 7 0 1M');

    await host.run(`      usermod --groups kvm libvirt-qemu; usermod --append --groups kvm archipelago
      install -m 600 -o archipelago <(echo secret-token-of-the-test) /srv/archipelago-data/n1/token
      printf '[nbd]\\nsocket = "/run/archipelago/nbd.sock"\\ngroup = "kvm"\\n[http]\\nlisten = "127.0.0.1:7003"\\ntokenFile = "token"\\n' >>/srv/archipelago-data/n1/node.toml
      systemctl restart archipelago-front@n1 archipelago@n1 || { journalctl --lines 60; false; }
      curl --silent --fail -H 'Authorization: Bearer secret-token-of-the-test' http://127.0.0.1:7003/metrics`);
    expect(await host.run('curl --silent http://127.0.0.1:7003/')).toContain('/main.js');
    expect((await asQemu(await host.run('archipelago volume uri imported'))).status).toBe(0);
    expect(await refusal(host, 'runuser -u libvirt-qemu -- archipelago volume ls')).toMatchObject({
      code: 'forbidden',
    });
  });

  it('init and join can be repeated, and recovery by root leaves only files of the node', {
    timeout: TIMEOUT_MS,
  }, async () => {
    const hosts = await Hosts.create();
    const [first, second] = [await packagedHost(hosts, sharing(hosts)), await packagedHost(hosts, sharing(hosts))];
    await first.run(
      `${INIT} & until [ -e /srv/archipelago-data/n1/node.toml ]; do kill -0 $!; sleep 0.01; done; kill -KILL $!`,
    );
    const made = JSON.parse(await first.run(`${INIT} --json`)) as object;
    expect(made).toMatchObject({ name: 'n1', user: 'archipelago', unit: 'archipelago@n1.service', created: true });
    expect(JSON.parse(await first.run(`${INIT} --json`))).toEqual({ ...made, created: false });
    expect(await first.run('systemctl show --property=RequiresMountsFor archipelago-front@n1')).toContain(STORE);
    expect(await refusal(first, `${INIT} --name other`)).toEqual(refused('exists', 'already has the node n1'));
    expect(await refusal(first, `${INIT} --data-listen 10.0.0.1:9000`)).toEqual(
      refused('exists', "another setting of 'dataListen'"),
    );
    expect(await refusal(first, 'archipelago up --data /srv/archipelago-data')).toEqual(
      refused('conflict', 'systemd runs', 'systemctl start'),
    );
    await first.run('archipelago volume create disk --size 8M');
    await qemuIo(first, 'disk', 'write -P 5 0 1M', 'flush');

    const uid = await first.run('id -u archipelago');
    await second.run('usermod --uid 870 archipelago');
    await invite(second);
    const mismatch = await refusal(second, JOIN);
    expect(mismatch).toEqual(refused('conflict', `belongs to uid ${uid}`, `usermod --uid ${uid} archipelago`));
    expect(await refusal(second, `${JOIN} --user root`)).toMatchObject({ code: 'conflict' });
    await second.run(`usermod --uid ${uid} archipelago`);
    expect(await refusal(second, `${JOIN} --store-directory /opt`)).toEqual(
      refused('not-found', 'there is no store', '--store-directory'),
    );
    expect(await refusal(second, JOIN.replace('token', '/dev/null'))).toEqual(
      refused('invalid-argument', 'no token on standard input'),
    );
    const joined = JSON.parse(await second.run(`${JOIN} --json`)) as object;
    expect(joined).toMatchObject({
      name: 'n2',
      members: ['n1', 'n2'],
      user: 'archipelago',
      config: '/srv/archipelago-data/n2/node.toml',
    });
    expect(await second.state('archipelago@n2')).toBe('active');
    expect(JSON.parse(await second.run(`${JOIN} --json`))).toEqual(joined);
    await second.run('archipelago volume migrate disk --to n2');
    await qemuIo(second, 'disk', 'read -P 5 0 1M', 'write -P 6 1M 1M', 'flush');
    expect(await refusal(second, 'archipelago volume open disk --node n1')).toEqual(
      refused('not-found', 'not on this host', 'on the host of n1'),
    );

    await invite(second);
    expect(
      await second.run('archipelago cluster join - --name n3 --listen 10.0.0.2:7011 --data /var/lib/plain <token'),
    ).toContain('node start');
    expect(await second.run('stat -c %U /var/lib/plain/n3/node.toml; ls /var/lib/plain/n3')).toBe(
      'archipelago\nidentity.key\nnode.toml',
    );

    await second.run('systemctl stop archipelago-front@n2');
    await first.run('systemctl stop archipelago-front@n1');
    expect(await refusal(first, 'archipelago volume ls')).toEqual(
      refused('unavailable', 'no node responds', 'systemctl start archipelago@n1'),
    );
    const starting = await second.run(`archipelago node start --config /var/lib/plain/n3/node.toml >/dev/null 2>&1 &
      until archipelago cluster status --socket /var/lib/plain/n3/admin.sock; do kill -0 $!; done; ps -o user:20= $!; kill $!; wait $!`);
    expect(starting).toMatch(/^CRITICAL \[node-starting\].*\narchipelago$/s);
    await first.run(`archipelago node start --config /srv/archipelago-data/n1/node.toml >/dev/null 2>&1 &
      until archipelago volume ls; do kill -0 $!; done; kill $!; wait $!`);
    expect(
      await first.run('archipelago node recover --config /srv/archipelago-data/n1/node.toml --i-accept-loss'),
    ).toContain('systemctl enable');
    expect(await filesOfRoot(first)).toBe('');
    await first.run(
      'systemctl start archipelago@n1; archipelago cluster backup ~/backup.gz; systemctl stop archipelago-front@n1',
    );

    await second.run(`cd /srv/archipelago-data; mkdir n6; sed -e '/^.join/,$d' -e '/^..join/,$d' -e s/n2/n6/ n2/node.toml >n6/node.toml
      systemctl disable archipelago@n2; rm -r n2; scp 10.0.0.1:backup.gz ~; cp n6/node.toml ~`);
    expect(await refusal(second, 'archipelago cluster restore --config node.toml')).toEqual(
      refused('conflict', '/root must belong to the user'),
    );
    await second.run(`cd /srv/archipelago-data
      archipelago cluster restore ~/backup.gz --config n6/node.toml; systemctl enable --now archipelago@n6`);
    expect([await filesOfRoot(second), await processUsers(second, 'n6')]).toEqual(['', 'archipelago']);
    await qemuIo(second, 'disk', 'read -P 5 0 1M', 'read -P 6 1M 1M');
  });

  it('an npm installation runs as root, and a packaged host joins it as root and can be confined later', {
    timeout: TIMEOUT_MS,
  }, async () => {
    const hosts = await Hosts.create();
    const [first, second] = [
      await hosts.add({ npm: true, ...sharing(hosts) }),
      await packagedHost(hosts, sharing(hosts)),
    ];
    expect(await first.run(INIT)).toContain('as root and unconfined');
    await first.run('archipelago volume create disk --size 8M');
    await qemuIo(first, 'disk', 'write -P 5 0 1M', 'flush');
    await invite(second);
    expect(await refusal(second, JOIN)).toEqual(refused('conflict', 'belongs to uid 0', '--user root'));
    await second.run(`${JOIN} --user root; archipelago volume migrate disk --to n2; archipelago cluster remove n1`);
    expect(await processUsers(second, 'n2')).toBe('root');
    expect(await refusal(second, 'archipelago node enable n2 --user archipelago')).toEqual(
      refused('conflict', 'belongs to the user root'),
    );

    await first.shutDown();
    await second.run(
      `systemctl stop archipelago-front@n2; chown -R archipelago: /srv/archipelago-data/n2 '${STORE}'; ` +
        'archipelago node enable n2',
    );
    expect(await processUsers(second, 'n2')).toBe('archipelago');
    await qemuIo(second, 'disk', 'read -P 5 0 1M');

    await second.run(`systemctl stop archipelago-front@n2; echo damaged >/srv/archipelago-data/n2/identity.key`);
    const { status, stderr } = await second.try('archipelago node enable n2');
    expect([status, stderr]).toEqual([
      1,
      expect.stringMatching(/node n2 failed to start; the end of its log:.*identity\.key/s),
    ]);
  });
});
