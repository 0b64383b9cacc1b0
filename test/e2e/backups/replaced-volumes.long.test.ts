/** After a failback, real clients reach the old volume by no stored id, and write to it by no route. */
import { join } from 'node:path';
import { expect, onTestFinished, vi } from 'vitest';
import type { RestoredVolume } from '../../../src/api/backups/restore-views.ts';
import type { Promotion } from '../../../src/api/standby.ts';
import { readRecord } from '../../../src/integrations/host-device/record.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { block } from '../../integrations/csi/driver.ts';
import { requireTools } from '../../support/tools.ts';
import { qemuIo, temporaryDirectory } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { Driver } from '../support/csi.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { startIdleGuest } from '../support/idle-guest.ts';
import { atTestEnd, run } from '../support/processes.ts';
import { unpackRecording } from '../support/recorded.ts';
import { switchAway } from '../support/standby.ts';

const REFUSAL = "volume 'db' replaced it";
const SOON = { timeout: 60_000, interval: 250 };

const read = (image: string, pattern: number) =>
  run('qemu-io', ['-r', '-f', 'raw', '-c', `read -P ${pattern} 0 4k`, image]);

function useOwnDeviceRecords(): string {
  const directory = join(temporaryDirectory(), 'mapped');
  vi.stubEnv('ARCHIPELAGO_MAPPED', directory);
  onTestFinished(() => void vi.unstubAllEnvs());
  return directory;
}

requireTools(['root', 'perl', 'losetup', 'qemu-io', 'qemu-system-x86_64'])('a replaced volume', () => {
  daemonTest('refuses guests, devices and claims on all nodes until it is accepted', async () => {
    useOwnDeviceRecords();
    const [cluster, other] = await Promise.all([startCluster(), startCluster({ nodes: 1 })]);
    await switchAway(cluster, other);
    const { request } = cluster.admin('n1');
    const [{ id }, { clusterId }] = [await cluster.info('db'), await request('identity')];
    const uriOf = async (query: object) => (await request('volumeUri', { name: `id:${id}`, query })).uri;
    const stored = await Promise.all(
      [{ node: 'n1' }, { node: 'n2', pinned: true }, { node: 'n3', guest: true }].map(uriOf),
    );
    const driver = await Driver.start(cluster, 'n2', temporaryDirectory());
    const claim = { volumeId: `${clusterId}-${id}`, volumeCapability: block() };
    await driver.controller.ControllerPublishVolume({ ...claim, nodeId: 'n2' });

    const guest = await NbdClient.connect(stored[1]!);
    expect(await request('promoteStandby', { body: {} })).toMatchObject({
      volumes: [{ state: 'conflict', problem: expect.stringContaining('attached client') }],
      outdatedReferences: expect.arrayContaining([{ volume: 'db', kind: 'client', reference: 'n2', remote: false }]),
    });
    await guest.close();
    const { replacedVolumes, outdatedReferences } = await cluster.json<Promotion>('standby', 'promote', '--yes');
    expect(outdatedReferences).toContainEqual({ volume: 'db', kind: 'device', reference: 'n2', remote: false });
    const { name } = replacedVolumes![0]!;
    await read(cluster.uri('db', 'n3'), 2);

    const expectRefusals = async () => {
      for (const uri of stored) await expect(read(uri, 1), uri).rejects.toThrow(REFUSAL);
      for (const node of cluster.names) {
        await expect(qemuIo(cluster.uri(name, node), 'write -P 3 0 4k')).rejects.toThrow();
        await read(cluster.uri(name, node), 1);
      }
    };
    await expectRefusals();
    for (const args of [
      ['map', name],
      ['map', name, '--driver', 'fuse', '--mount', temporaryDirectory()],
      ['map', `id:${id}`, '--read-only'],
      ['uri', name, '--pinned'],
      ['uri', `id:${id}`],
    ])
      await expect(cluster.json('volume', ...args), args.join(' ')).rejects.toThrow(REFUSAL);
    await expect(driver.devices.attach({ id, name, readOnly: false })).rejects.toThrow(REFUSAL);
    const contentSource = { volume: { volumeId: claim.volumeId }, snapshot: null };
    for (const call of [
      () => driver.node.NodeStageVolume({ ...claim, stagingTargetPath: driver.path('staged') }),
      () => driver.controller.ControllerPublishVolume({ ...claim, nodeId: 'n2' }),
      () =>
        driver.controller.ControllerExpandVolume({ ...claim, capacityRange: { requiredBytes: 512, limitBytes: 0 } }),
      () => driver.controller.CreateSnapshot({ sourceVolumeId: claim.volumeId, name: 'copy' }),
      () =>
        driver.controller.CreateVolume({
          name: 'copy',
          volumeCapabilities: [block()],
          volumeContentSource: contentSource,
        }),
    ])
      await expect(call(), String(call)).rejects.toThrow(/FAILED_PRECONDITION.*replaced it.*kubernetes replacements/);
    await driver.controller.ControllerUnpublishVolume(claim);

    // An operator can get at the diverged data.
    atTestEnd(() => cluster.json('volume', 'unmap', `id:${id}`));
    const { device } = await cluster.json<{ device: string }>('volume', 'map', name, '--read-only');
    await read(device, 1);
    await cluster.json('volume', 'unmap', name);
    const image = join(temporaryDirectory(), 'old.raw');
    await cluster.json('volume', 'export', name, image);
    await read(image, 1);
    await cluster.json('backup', 'create', name, '--to', temporaryDirectory());

    await cluster.migrate(name, 'n3');
    await cluster.kill('n3');
    await cluster.up();
    await expectRefusals();

    await cluster.json('volume', 'accept', name);
    for (const uri of stored) await qemuIo(uri, 'write -f -P 3 0 4k');
    await read(cluster.uri('db', 'n1'), 2);
  });

  daemonTest('refuses a guest and a device that reconnect, also at the node that has its lock', async () => {
    const records = useOwnDeviceRecords();
    const [cluster, other] = await Promise.all([startCluster({ nodes: 1 }), startCluster({ nodes: 1 })]);
    await switchAway(cluster, other);
    const { id } = await cluster.info('db');
    await cluster.json('volume', 'lock', 'db');
    const guest = await startIdleGuest(cluster, 'db', '--guest');
    atTestEnd(() => cluster.json('volume', 'unmap', `id:${id}`));
    const { device } = await cluster.json<{ device: string }>('volume', 'map', 'db');
    // The helper would reconnect at once, and block the promotion.
    const { helperPid } = (await readRecord(records, id))!;
    process.kill(helperPid, 'SIGSTOP');
    const promote = async () => {
      await cluster.json('volume', 'disconnect', 'db');
      return cluster.json<Promotion>('standby', 'promote', '--yes');
    };
    const { replacedVolumes } = await promote().finally(() => process.kill(helperPid, 'SIGCONT'));
    await expect(run('qemu-io', ['-f', 'raw', '-n', '-c', 'write -f -P 7 0 4k', device])).rejects.toThrow();
    guest.startWrite();
    await expect.poll(() => cluster.logTails(), SOON).toMatch(/guest\/id:.*replaced it/);
    await read(cluster.uri(replacedVolumes![0]!.name, 'n1'), 1);
    await read(cluster.uri('db', 'n1'), 2);
  });

  daemonTest('of version 0.6.0 stays writable, and its client is a health finding', async () => {
    const cluster = await unpackRecording('0.6.0', 'replaced');
    await cluster.up();
    const { request } = cluster.admin('n1');
    const [replaced] = await request('listVolumes', { query: { kind: 'volume', search: 'db-replaced' } });
    const { uri } = await request('volumeUri', { name: replaced!.name, query: { pinned: true } });
    await qemuIo(uri, 'write -f -P 3 0 4k');
    const findings = async () => (await request('health')).findings.map(({ code }) => code);
    const guest = await NbdClient.connect(uri);
    await expect.poll(findings, SOON).toContain('replaced-volume-in-use');
    await guest.close();
    await expect.poll(findings, SOON).not.toContain('replaced-volume-in-use');
  });
});

daemonTest('a restore under the old name warns while ids lead to the renamed original', async () => {
  const cluster = await startCluster({ nodes: 1 });
  const target = temporaryDirectory();
  const { id } = await cluster.createVolume('db', '1M');
  const backup = await cluster.json<{ id: string }>('backup', 'create', 'db', '--to', target);
  const restore = async (name: string) =>
    (await cluster.json<RestoredVolume>('backup', 'restore', backup.id, name, '--from', target)).warnings.join();
  await cluster.json('volume', 'rename', 'db', 'before');
  expect(await restore('db')).toContain(`id:${id} still lead to the original of 'db', which is now 'before'`);
  expect(await restore('copy')).not.toContain('original');
  await cluster.json('volume', 'rm', 'db', 'before');
  expect(await restore('db')).not.toContain('original');
});
