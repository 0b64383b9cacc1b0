/**
 * Rolling upgrades from 0.1.0, 0.2.0 and 0.3.0 to this version, and back, under a client that writes and verifies.
 * `versions.system.test.ts` has the previous version.
 */
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { LAUNCHER } from '../../../chaos/process/programs.ts';
import { earlierVersion } from '../../../chaos/process/released.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { expectEqualRegistries } from '../../registry/released-logs.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { expectUpgradeAndRollback } from '../support/mixed-versions.ts';
import { replaceNodes } from '../support/rolling-upgrade.ts';
import { eventually } from '../support/wait.ts';
import { Writer } from '../support/writer.ts';

let released: string;
beforeAll(async () => {
  released = join(await earlierVersion(1), 'bin/archipelago.js');
}, 300_000);

daemonTest(
  'nodes of 0.1.0 interoperate with this version, and can roll back until the upgrade is finished',
  async () => {
    const cluster = await startCluster({ launcher: released });
    await cluster.createVolume('disk', '32M', 'n1');
    const writer = await Writer.start({ uri: cluster.uri('disk', 'n2'), seed: 21, zeroes: true });
    await writer.progress(50);
    await replaceNodes(cluster, LAUNCHER, writer);
    expect(await cluster.json('cluster', 'upgrade')).toMatchObject({ level: 1, latestLevel: LATEST_LEVEL });

    await replaceNodes(cluster, released, writer, async (replaced) => {
      cluster.launcher = LAUNCHER;
      const { error } = await cluster.cli(['cluster', 'upgrade', '--finish'], { via: 'n3' });
      expect(error, replaced).toMatchObject({
        code: 'conflict',
        message: expect.stringMatching(replaced === 'n3' ? /older version/ : /"n1" \(0\.1\.0\)/),
      });
      // Here the CLI is newer than the daemon.
      if (replaced === 'n1') {
        const exported = await cluster.cli(['volume', 'export', 'first', join(cluster.directory, 'first.raw')], {
          via: 'n1',
        });
        expect(exported.error?.code).toBe('not-found');
        expect((await cluster.cli(['gc', 'unprotect'], { via: 'n1' })).error?.hint).toContain('volume unprotect NAME');
      }
      cluster.launcher = released;
    });

    writer.expectTheEnd();
    await writer.pause();
    expect(writer.errors).toEqual([]);
    expect(writer.disconnects).toBe(0);
    await cluster.down();

    cluster.launcher = LAUNCHER;
    await cluster.up('--keep-level');
    expect((await cluster.status()).level).toBe(1);
    await cluster.down();
    await cluster.up();
    expect((await cluster.status()).level).toBe(LATEST_LEVEL);
    expect(await cluster.json('cluster', 'upgrade', '--finish'), 'it is finished already').toEqual({
      level: LATEST_LEVEL,
    });
    for (const node of cluster.names) await writer.verify(cluster.uri('disk', node));

    await cluster.terminate('n1');
    cluster.launcher = released;
    await cluster.start('n1');
    await eventually('the older version logs why it exits', () =>
      cluster.logTails().includes(`has format version ${LATEST_LEVEL}; this program knows up to 1`),
    );
  },
);

daemonTest('nodes of 0.2.0 interoperate with this version', async () => {
  const before = join(await earlierVersion(2), 'bin/archipelago.js');
  const cluster = await startCluster({ launcher: before });
  await cluster.createVolume('disk', '32M', 'n1');
  const writer = await Writer.start({ uri: cluster.uri('disk', 'n2'), seed: 22, zeroes: true });
  await writer.progress(50);
  await replaceNodes(cluster, LAUNCHER, writer);
  await replaceNodes(cluster, before, writer);
  writer.expectTheEnd();
  await writer.pause();
  expect(writer.errors).toEqual([]);
  await cluster.down();
  cluster.launcher = LAUNCHER;
  await cluster.up();
  expect((await cluster.status()).level).toBe(LATEST_LEVEL);
  for (const node of cluster.names) await writer.verify(cluster.uri('disk', node));
});

it.each([3, 4] as const)('nodes of level %i interoperate with this version, and can roll back', (level) =>
  expectUpgradeAndRollback(level),
);

// The previous version is repeated here, because this tier draws a fresh seed.
it.each([1, 2, 3, 4, 5] as const)('the version of level %i applies random registry logs as this one does', (level) =>
  expectEqualRegistries(level, level),
);
