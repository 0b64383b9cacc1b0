/** `cluster init` and `cluster join` on packaged hosts, with real Ceph. */
import { expect, it } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS } from '../support/ceph.ts';
import { processUsers, qemuIo, refusal, refused, SETUP_TOOLS, usePackage } from '../support/host-setup.ts';
import { Hosts } from '../support/hosts.ts';

const KEYRING = '/etc/ceph/ceph.client.site.keyring';
const ADMIN = 'ceph --conf /ceph/ceph.conf --keyring /ceph/keyring';
const INIT = 'archipelago cluster init --store rados --ceph-user client.site --ceph-namespace prod';
const JOIN = 'archipelago cluster join - --name n2 --listen 10.0.0.2 <token';

const capabilities = (blocks: string) =>
  `mon 'allow r' osd 'allow rw pool=maps namespace=prod, allow ${blocks} pool=blocks namespace=prod'`;

requireTools([...SETUP_TOOLS, ...CEPH_TOOLS])('setting up packaged hosts on Ceph', () => {
  const packagedHost = usePackage();

  it('checks keyring, pools and capabilities as the service user first', { timeout: 20 * 60_000 }, async () => {
    const hosts = await Hosts.create();
    const options = { nspawn: [`--bind-ro=${await hosts.startCeph()}:/ceph`] };
    const [first, second] = [await packagedHost(hosts, options), await packagedHost(hosts, options)];
    const init = `${INIT} --listen 10.0.0.1`;
    expect(await refusal(first, init)).toEqual(refused('not-found', 'there is no file /etc/ceph/ceph.conf'));
    for (const host of [first, second])
      await host.run(`grep -E '^(.global.|fsid|mon.host)' /ceph/ceph.conf >/etc/ceph/ceph.conf`);
    expect(await refusal(first, init)).toEqual(refused('not-found', 'there is no keyring for client.site'));
    for (const host of [first, second])
      await host.run(`umask 077; ${ADMIN} auth get-or-create client.site ${capabilities('r')} >${KEYRING}`);

    // The files of a Proxmox VE host.
    await first.run(`cd /etc; mkdir pve; mkdir -m 700 pve/priv; touch pve/priv/ceph.client.admin.keyring
      { cat ceph/ceph.conf; echo '[client]'; echo 'keyring = /etc/pve/priv/$cluster.$name.keyring'; } >ceph/copy.conf
      install -m 640 -g www-data ceph/copy.conf pve/ceph.conf; ln -s /etc/pve/ceph.conf ceph/link.conf`);
    expect(await refusal(first, `${init} --ceph-conf /etc/ceph/link.conf`)).toEqual(
      refused('forbidden', 'a link to /etc/pve/ceph.conf', 'generate-minimal-conf'),
    );
    const withCopy = `${init} --ceph-conf /etc/ceph/copy.conf`;
    expect(await refusal(first, `${withCopy} --ceph-user client.admin`)).toEqual(
      refused('forbidden', 'cannot read /etc/pve/priv/ceph.client.admin.keyring', 'use a copy'),
    );
    expect(await refusal(first, withCopy)).toEqual(
      refused('not-found', 'at /etc/pve/priv/ceph.client.site.keyring', `keyring = ${KEYRING}`),
    );

    const unreadable = await refusal(first, init);
    expect(unreadable).toEqual(refused('forbidden', `the user archipelago cannot read ${KEYRING}`));
    await first.run(unreadable.hint!);
    expect(await first.run(`stat -c '%U %G %a' ${KEYRING}`)).toBe('root archipelago 640');
    expect(await refusal(first, `${init} --ceph-blocks-pool none`)).toEqual(
      refused('not-found', 'none', 'create the pools'),
    );
    expect(await refusal(first, init)).toEqual(refused('forbidden', "pool 'blocks'", capabilities('rw')));
    await first.run(
      `${ADMIN} auth caps client.site ${capabilities('rw')}; ${init}; archipelago volume create disk --size 8M`,
    );
    await qemuIo(first, 'disk', 'write -P 5 0 1M', 'flush');

    await second.run('ssh 10.0.0.1 archipelago cluster invite >token');
    expect(await refusal(second, JOIN)).toEqual(unreadable);
    await second.run(unreadable.hint!);
    expect(await refusal(second, `${INIT} --listen 10.0.0.2`)).toEqual(
      refused('conflict', 'already holds the store of a cluster'),
    );
    await second.run(`usermod --uid 870 archipelago; ${JOIN}; archipelago volume migrate disk --to n2`);
    await qemuIo(second, 'disk', 'read -P 5 0 1M');
    expect(await processUsers(second, 'n2')).toBe('archipelago');
  });
});
