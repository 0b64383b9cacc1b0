/** `archipelago doctor` on a real Ceph, with the user and keyring that the installation guide creates. */
import {
  appendFileSync,
  chmodSync,
  chownSync,
  cpSync,
  existsSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { ceph, createErasureCodedPool, startManager } from '../../../chaos/ceph/cluster.ts';
import { setFull } from '../../../chaos/ceph/full.ts';
import { prepareCluster } from '../../../chaos/process/cluster.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { pattern } from '../../contract/store-support.ts';
import { requireTools } from '../../support/tools.ts';
import { ROOT } from '../../tiers.ts';
import { CEPH_TOOLS, sharedCeph, whileStopped } from '../support/ceph.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { applyRemedy, doctor, finding, problems } from '../support/doctor.ts';
import { stepsOf } from '../support/guide.ts';
import { atTestEnd, run } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

/** A node whose Ceph user and keyring come from the commands of the guide. */
async function startByGuide(user: string) {
  const shared = await sharedCeph();
  const directory = temporaryDirectory();
  const [conf, keyring] = [join(directory, 'ceph.conf'), join(directory, `ceph.client.${user}.keyring`)];
  const step = stepsOf('Three hosts on Ceph').find(({ command }) => command.startsWith('ceph auth get-or-create'))!;
  const adapted = step.command
    .replace('-g archipelago', '-g root')
    .replaceAll('/etc/ceph', directory)
    .replaceAll('client.archipelago', `client.${user}`)
    .replaceAll('=prod', `=${user}`);
  const asAdmin = { CEPH_CONF: shared.confFile };
  await run('sh', ['-ec', `umask 022\n${adapted}`], { environment: asAdmin });
  writeFileSync(conf, readFileSync(shared.confFile));
  appendFileSync(conf, `[client]\nkeyring = ${directory}/$cluster.$name.keyring\n`);
  const cluster = await prepareCluster(atTestEnd);
  await cluster.up(
    '--nodes',
    '1',
    '--store',
    'rados',
    '--ceph-conf',
    conf,
    '--ceph-user',
    `client.${user}`,
    '--ceph-namespace',
    user,
  );
  const admin = (...args: string[]) => ceph(shared.confFile, ...args);
  const ofCeph = async () => (await problems(cluster)).filter(({ check }) => check === 'ceph' || check === 'keyring');
  return { shared, cluster, keyring, asAdmin, admin, ofCeph };
}

requireTools([...CEPH_TOOLS, 'ceph-mgr', 'root'])('doctor on Ceph', () => {
  const rest = finding('unchecked', 'ceph', 'The rest of the Ceph setup');

  it('accepts the setup of the guide, and finds faults of keyring, capabilities and pools', async () => {
    const { shared, cluster, keyring, asAdmin, admin, ofCeph } = await startByGuide('first');
    expect(statSync(keyring).mode & 0o777).toBe(0o640);
    expect(await problems(cluster)).toEqual([]);
    expect(await doctor(cluster)).toContainEqual(finding('note', 'ceph', "Ceph's pool 'blocks' has size 1"));
    const version = (await run('ceph-osd', ['--version'])).split(' ')[2];
    expect(await doctor(cluster)).toContainEqual(
      finding('note', 'ceph', `librados ${version}, and Ceph runs ${version}`),
    );
    await cluster.down();

    chmodSync(keyring, 0o644);
    await admin('auth', 'caps', 'client.first', 'mon', 'allow r', 'osd', 'allow rw pool=maps, allow r pool=blocks');
    const found = await ofCeph();
    expect(found).toEqual([
      finding('error', 'ceph', /pool 'blocks'.*is not allowed/),
      finding('warning', 'keyring', `${keyring} has the permissions 0644`),
      rest,
    ]);
    await applyRemedy(found[0]!, /^ceph auth caps/, asAdmin);
    await applyRemedy(found[1]!, /^chmod/);
    expect(await ofCeph()).toEqual([]);

    const config = join(cluster.directory, 'n1/node.toml');
    const original = readFileSync(config, 'utf8');
    const usePool = (pool: string) =>
      writeFileSync(
        config,
        original.replace(/^blocksPool.*\n/m, '').replace('[store]\n', `[store]\nblocksPool = "${pool}"\n`),
      );
    usePool('absent');
    expect(await ofCeph()).toEqual([finding('error', 'ceph', /pool 'absent'.*does not exist/), rest]);
    await createErasureCodedPool(shared.confFile, 'coded', { overwrites: false });
    usePool('coded');
    expect(await ofCeph()).toContainEqual(
      finding('error', 'ceph', "'coded' is erasure-coded and lacks allow_ec_overwrites"),
    );
    usePool('blocks');

    await admin('osd', 'create');
    const cap = (await ofCeph()).at(-1)!;
    expect(cap).toEqual(finding('warning', 'ceph', 'osd_client_message_cap is 256'));
    await applyRemedy(cap, /^ceph config set/, asAdmin);
    expect(await ofCeph()).toEqual(
      ['maps', 'blocks'].map((pool) => finding('warning', 'ceph', `'${pool}' has size 1`)),
    );
    await admin('osd', 'rm', '1');

    chmodSync(dirname(keyring), 0o755);
    chownSync(join(cluster.directory, 'n1/identity.key'), 65534, 65534);
    expect(await ofCeph()).toEqual([finding('error', 'keyring', `The node's user (65534) cannot read ${keyring}`)]);
  });

  it('finds a missing binding, and does not build it', async () => {
    const { cluster } = await startByGuide('unbuilt');
    const copy = temporaryDirectory();
    for (const entry of ['bin', 'src', 'scripts', 'package.json'])
      cpSync(join(ROOT, entry), join(copy, entry), { recursive: true });
    symlinkSync(join(ROOT, 'node_modules'), join(copy, 'node_modules'));
    cluster.launcher = join(copy, 'bin/archipelago.js');
    expect(await problems(cluster)).toEqual([
      finding('error', 'ceph', 'its binding to librados does not load: it has not been built'),
      rest,
    ]);
    expect(existsSync(join(copy, 'build'))).toBe(false);
  });

  it('ends when Ceph is unresponsive, and finds the garbage collection that stalls with it', async () => {
    const { shared, cluster, ofCeph } = await startByGuide('second');
    await whileStopped([shared.monitorPid], async () => {
      expect(await ofCeph()).toEqual([finding('error', 'ceph', "No response from Ceph's monitors")]);
    });
    await whileStopped(shared.osdPids, async () => {
      await cluster.admin('n1').call('POST', '/v1/gc');
      expect(await ofCeph()).toEqual([finding('error', 'ceph', "No response from Ceph's OSDs")]);
      const isStalled = async () =>
        (await doctor(cluster)).some((each) => each.finding.startsWith('Garbage collection is stalled'));
      await eventually('doctor finds the stalled cycle', isStalled, 120_000);
      const { findings } = await cluster.admin('n1').request('health');
      expect(findings.map(({ code }) => code)).toContain('store-unresponsive');
      const ofStore = (await problems(cluster)).filter(({ check }) => check === 'store' || check === 'ceph');
      expect(ofStore).toEqual([finding('error', 'ceph', "No response from Ceph's OSDs")]);
    });
  });

  it('finds a quota and a full pool', async () => {
    const { shared, cluster, asAdmin, admin, ofCeph } = await startByGuide('third');
    await startManager(shared);
    await cluster.createVolume('disk', '16M');
    const guest = await NbdClient.connect(cluster.uri('disk', 'n1'));
    await guest.write(0, pattern(1, 9 << 20));
    await guest.close();
    await admin('osd', 'pool', 'set-quota', 'blocks', 'max_bytes', String(10 << 20));
    await eventually(
      'Ceph counts the data',
      async () => (await admin('osd', 'pool', 'get-quota', 'blocks')).includes('current num bytes: 94'),
      60_000,
    );
    const found = await ofCeph();
    expect(found).toEqual([finding('warning', 'ceph', "'blocks' has nearly reached its quota max_bytes: 9.0M of 10M")]);
    await applyRemedy(found[0]!, /^ceph osd pool set-quota/, asAdmin);
    expect(await ofCeph()).toEqual([]);
    await setFull(shared, true);
    expect(await ofCeph()).toEqual(['maps', 'blocks'].map((pool) => finding('error', 'ceph', `'${pool}' is full`)));
  });
});
