/** The backups of an encrypted cluster, at a cluster with a plain store. */
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { runSchedule } from '../support/schedules.ts';

it('a plain cluster restores or follows an encrypted one only with its consent', async () => {
  const [cluster, plain] = await Promise.all(
    [true, false].map((isEncrypted) => startCluster({ nodes: 1, isEncrypted })),
  );
  const [target, labels] = [join(temporaryDirectory(), 'target'), { site: 'secret' }];
  const [source, { request }] = [cluster!.admin('n1').request, plain!.admin('n1')];
  const followSecret = (allowPlain?: true) =>
    request('followStandby', { body: { target, schedule: 'secret', allowPlain } });
  const refusal = "this cluster's store is plain";
  await source('createVolume', { body: { name: 'secret', size: 1 << 20, labels } });
  await source('createSchedule', {
    body: { name: 'secret', labels, cron: '@yearly', keep: 1, target, allowPlain: true },
  });
  // The source is unknown before the first run, so the follower has to refuse it.
  await followSecret();
  expect(await runSchedule(source, 'secret')).toMatchObject({ ok: true });
  expect(await request('syncStandby')).toMatchObject({
    volumes: [],
    problem: { message: expect.stringContaining(refusal) },
  });
  await request('stopStandby');
  await expect(followSecret()).rejects.toThrow(refusal);
  const volume = { target, id: 'latest:secret', name: 'copy' };
  await expect(request('restoreBackup', { body: volume })).rejects.toThrow(refusal);
  await expect(request('restoreSite', { body: { target, all: true, dryRun: true } })).rejects.toThrow(refusal);

  await request('restoreBackup', { body: { ...volume, allowPlain: true } });
  await followSecret(true);
  expect(await request('syncStandby')).toMatchObject({ volumes: [{ name: 'secret' }], problem: null });
  expect((await request('health')).findings.map(({ code }) => code)).not.toContain('standby-unencrypted');
}, 300_000);
