/**
 * Two cinder-volume services in one cluster, of which the second is killed. Both run on the controller, under different
 * host names, and share no file lock. The other end of the retypes is Cinder's RBD driver.
 */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Ending } from '../../../../chaos/process/ending.ts';
import { churn, describePhase, listVolumeNames, runPhase } from './churn.ts';
import type { OpenStackCloud } from './cloud.ts';
import { expectProgress, expectWriting, locate, writesOf } from './server.ts';
import { appendSettings, CREATE_RBD_POOLS, RBD_BACKEND } from './services.ts';

const SECRET = '5ec7e700-0000-4000-8000-000000000001';
const LOGS = { first: '/var/log/cinder/cinder-volume.log', second: '/var/log/cinder/second.log' };
const KILL_SECOND = 'systemctl kill --signal=KILL cinder-second';

const CREATE_CLUSTER = `${CREATE_RBD_POOLS}
${appendSettings('/etc/cinder/cinder.conf', {
  DEFAULT: {
    cluster: 'controllers',
    enabled_backends: 'archipelago,rbd',
    default_volume_type: 'on-archipelago',
    backend_stats_polling_interval: 10,
  },
  coordination: { backend_url: 'memcached://127.0.0.1:11211' },
  rbd: { ...RBD_BACKEND, volume_backend_name: 'rbd', rbd_secret_uuid: SECRET },
})}
${appendSettings('/etc/cinder/second.conf', { DEFAULT: { host: 'second' }, oslo_concurrency: { lock_path: '/var/lib/cinder/second' } })}
  for name in archipelago rbd; do openstack volume type create --property volume_backend_name=$name on-$name; done
  printf '[Service]\\nUser=cinder\\nExecStart=%s\\n' >/etc/systemd/system/cinder-second.service \\
    '/usr/bin/cinder-volume --config-file /etc/cinder/cinder.conf --config-file /etc/cinder/second.conf --log-file ${LOGS.second}'
  systemctl daemon-reload
  systemctl restart cinder-{api,scheduler,volume}`;

const DEFINE_SECRET = `
  echo "<secret><uuid>${SECRET}</uuid><usage type='ceph'><name>admin</name></usage></secret>" >secret.xml
  virsh secret-define secret.xml
  grep -A 1 -F '[client.admin]' /ceph/keyring | awk '$1 == "key" { printf "%s", $3 }' >secret.key
  virsh secret-set-value ${SECRET} --file secret.key`;

export function testActiveActive(getCloud: () => OpenStackCloud): void {
  const ending = new Ending();
  let cloud: OpenStackCloud;

  const countLines = async (log: string, pattern: string) =>
    Number(await cloud.run(`cat ${log} 2>/dev/null | grep -c -E '${pattern}' || true`));
  const start = async (unit: string, log: string) => {
    const ready = 'Driver post RPC initialization completed';
    const count = (await countLines(log, ready)) + 2;
    await cloud.run(`systemctl restart ${unit}`);
    await cloud.waitUntil(`${unit} serves both backends`, `[ "$(grep -c '${ready}' ${log})" -ge ${count} ]`);
  };
  const startSecond = () => start('cinder-second', LOGS.second);
  const expectNoRecords = async () =>
    expect(await cloud.run('openstack volume list -f value -c Name -c Status')).not.toMatch(/churn|moved|error/);

  beforeAll(async () => {
    cloud = getCloud();
    await cloud.run(CREATE_CLUSTER);
    for (const node of [2, 3]) await cloud.host(node).run(DEFINE_SECRET);
    await cloud.waitUntil('the cluster has both backends', '[ "$(cinder get-pools | grep -c controllers@)" = 2 ]');
  });
  afterAll(() => ending.run());

  it('leaves no volume and no open if one service is killed in each phase', async ({ annotate }) => {
    await churn(cloud, async (phase) => {
      await startSecond();
      const report = await runPhase(cloud, phase, KILL_SECOND);
      await annotate(describePhase(phase, report));
      expect(report.pendingAtKill).toBeGreaterThan(0);
    });
    await expectNoRecords();
    for (const log of Object.values(LOGS))
      for (const done of ['Created volume', 'attachment_update completed', 'Terminate volume', 'Deleted volume'])
        expect(await countLines(log, done), `${done} in ${log}`).toBeGreaterThan(0);
  });

  it('fails no request if one service is killed between the attachments and the detaches', async () => {
    const countErrors = () => countLines(Object.values(LOGS).join(' '), ' ERROR ');
    await startSecond();
    const errors = await countErrors();
    await churn(cloud, async (phase) => {
      if (phase === 'detach') await cloud.run(KILL_SECOND);
      expect(await runPhase(cloud, phase), phase).toEqual({ repeated: 0 });
    });
    await expectNoRecords();
    expect(await countErrors()).toBe(errors);
  });

  it('retypes the root volume of a writing guest to RBD, and back after a kill', async ({ annotate }) => {
    const find = async () => {
      const server = await locate(cloud, 'moved');
      ending.add(() => server.console.close());
      return server;
    };
    const waitFor = (column: string, value: string) =>
      cloud.waitUntil(
        `its ${column} is ${value}`,
        `openstack volume show moved -f value -c ${column} | grep -x ${value}`,
      );
    const retype = async (type: string) => {
      const first = await expectProgress(server);
      await cloud.run(`cinder retype --migration-policy on-demand moved ${type}`);
      await waitFor('type', type);
      await waitFor('status', 'in-use');
      await annotate(`${type}: the guest has written ${(await expectProgress(server)) - first} sectors meanwhile`);
    };
    const waitForRemoval = () =>
      cloud.waitUntil('the volume is gone', `[ "$(archipelago volume ls | grep -c ${server.volume})" = 0 ]`);

    const before = await listVolumeNames(cloud);
    await startSecond();
    await cloud.createImageFile('moved.raw');
    await cloud.run(`openstack image create --disk-format raw --file moved.raw moved
      openstack volume create --image moved --size 1 moved`);
    await waitFor('status', 'available');
    await cloud.run('openstack server create --flavor small --volume moved --no-network --wait moved');
    let server = await find();

    await retype('on-rbd');
    await waitForRemoval();
    await cloud.run(KILL_SECOND);
    await retype('on-archipelago');
    server = await find();
    await cloud.waitUntil('a periodic clean-up has run', `! archipelago volume info ${server.volume} | grep attaching`);
    await expectWriting(cloud, server);
    await start('cinder-volume', LOGS.first);
    await expectWriting(cloud, server);
    await cloud.run(`cmp --ignore-initial=4M --bytes=1020M moved.raw <(archipelago volume export ${server.volume} -)`);

    // The new disk must reconnect like the first, and its export must outlast the QEMU process.
    await cloud
      .host(server.node)
      .run(`systemctl restart archipelago-front@n${server.node} archipelago@n${server.node}`);
    await expectWriting(cloud, server);
    await cloud.waitForVoters();
    const acknowledged = writesOf(server.console).at(-1)!;
    await cloud.run('openstack server reboot --hard --wait moved');
    server = await find();
    await expectWriting(cloud, server);
    expect(writesOf(server.console).at(-1)).toBeGreaterThan(acknowledged);

    await cloud.run('openstack server delete --wait moved');
    await waitFor('status', 'available');
    expect(await cloud.get(`volumes/${server.volume}`)).toMatchObject({ hold: { nodes: [] } });
    await cloud.run('openstack volume delete moved');
    await waitForRemoval();
    await cloud.waitUntil('Cinder has no record of it', '! openstack volume show moved');
    await expectNoRecords();
    expect(await listVolumeNames(cloud)).toEqual(before);
  });
}
