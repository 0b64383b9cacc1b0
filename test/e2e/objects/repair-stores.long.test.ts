/** `objects check` and `objects repair` on a real Ceph, and on stores that are completely full. */
import { readFileSync, rmSync } from 'node:fs';
import { expect } from 'vitest';
import { setFull } from '../../../chaos/ceph/full.ts';
import { SweptRados } from '../../../chaos/damage/rados-store.ts';
import { type Cluster, prepareCluster } from '../../../chaos/process/cluster.ts';
import { filesBelow } from '../../../chaos/process/store-files.ts';
import type { IndexCheckView } from '../../../src/api/admin.ts';
import { forEachBounded } from '../../../src/base/index.ts';
import { fillUp, mountSmall } from '../../support/small-disk.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS, sharedCeph } from '../support/ceph.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { objectAccount } from '../support/object-account.ts';
import { atTestEnd } from '../support/processes.ts';

const MIB = 1 << 20;
const NAMES = Array.from({ length: 120 }, (_, number) => `box/${100 + number}-file`);
const NOTES = Object.fromEntries([1, 2, 3, 4].map((number) => [`x-object-meta-note${number}`, '0'.repeat(250)]));
const PAGE_LEVEL_OFFSET = 6;

interface DamagedStore {
  /** Deletes the pages or headers whose content is selected, and returns their number. */
  remove(kind: 'page' | 'header', isSelected: (content: Buffer) => boolean): Promise<number>;
  /** Takes all free space, if the case is about a full store. */
  fill(): Promise<void>;
}

async function damageAndRepair(cluster: Cluster, store: DamagedStore): Promise<void> {
  const account = await objectAccount(cluster);
  const objects = async (...args: string[]) => {
    await store.fill();
    const { status, stdout, error } = await cluster.cli(['objects', ...args]);
    expect(error ?? null).toBeNull();
    return { status, ...(JSON.parse(stdout) as IndexCheckView) };
  };
  const restart = async () => {
    await cluster.killAll();
    await store.fill();
    await cluster.up();
  };
  const contents = () =>
    Promise.all(
      NAMES.map(async (name) =>
        (await account.status('HEAD', name)) === 404 ? null : Buffer.from(await account.read(name)).toString(),
      ),
    );
  await forEachBounded(NAMES, 8, async (name) =>
    expect(await account.status('PUT', name, Buffer.from(name), NOTES)).toBe(201),
  );
  await cluster.json('gc', 'run', '--now');
  expect(await objects('check')).toMatchObject({ status: 0, ok: true, objects: NAMES.length });

  expect(
    await store.remove('page', (page) => page.includes('60-file') && page[PAGE_LEVEL_OFFSET] === 0),
  ).toBeGreaterThan(0);
  await restart();
  expect((await cluster.cli(['gc', 'run'])).error).toMatchObject({ code: 'corrupt' });
  const found = await objects('check');
  expect(found).toMatchObject({ status: 1, ok: false, lost: [{ kind: 'objects' }] });
  expect(await objects('repair', '--i-accept-loss')).toEqual({ ...found, status: 0, repaired: true });
  await cluster.json('gc', 'run');
  const { from, to } = found.lost[0]!;
  const expected = NAMES.map((name) => (`demo/${name}` >= from! && `demo/${name}` < to! ? null : name));
  expect(expected).toContain(null);
  expect(await account.read(NAMES[0]!)).toHaveLength(NAMES[0]!.length);
  expect(await contents()).toEqual(expected);

  // First while the owner runs and has the index in memory, then without an owner.
  for (const meanwhile of [async () => undefined, restart]) {
    expect(await store.remove('header', () => true)).toBeGreaterThan(0);
    await meanwhile();
    expect(await objects('check')).toMatchObject({ status: 1, ok: false });
    expect(await objects('repair', '--i-accept-loss')).toMatchObject({ status: 0, repaired: true, lost: [] });
    await cluster.json('gc', 'run');
    expect(await account.read(NAMES[0]!)).toHaveLength(NAMES[0]!.length);
    expect(await contents()).toEqual(expected);
    expect(await objects('check')).toMatchObject({ status: 0, ok: true });
  }
  expect(await account.status('DELETE', NAMES[0]!)).toBe(204);
}

requireTools(process.getuid?.() === 0 ? ['mount', 'umount', 'mkfs.ext4'] : ['the right to mount'])(
  'a damaged object index',
  () => {
    for (const kind of ['tmpfs', 'ext4'] as const) {
      daemonTest(`is checked and repaired on a full ${kind}`, async () => {
        const disk = mountSmall(kind, 64 * MIB, atTestEnd);
        const cluster = await prepareCluster(atTestEnd);
        await cluster.up('--nodes', '1', '--store-directory', `${disk}/store`);
        await damageAndRepair(cluster, {
          async remove(kind, isSelected) {
            const all = filesBelow(`${disk}/store/${kind === 'page' ? 'pages' : 'volumes'}`);
            const paths = all.filter(
              (path) => (kind === 'page' || path.endsWith('/header')) && isSelected(readFileSync(path)),
            );
            for (const path of paths) rmSync(path);
            return paths.length;
          },
          fill: async () => fillUp(`${disk}/foreign`),
        });
      });
    }
  },
);

requireTools(CEPH_TOOLS)('a damaged object index on Ceph', () => {
  for (const isFull of [false, true]) {
    daemonTest(`is checked and repaired${isFull ? ' while Ceph is full' : ''}`, async () => {
      const ceph = await sharedCeph();
      const raw = new SweptRados(ceph);
      atTestEnd(() => raw.dispose());
      const cluster = await prepareCluster(atTestEnd);
      const place = [
        '--ceph-conf',
        ceph.confFile,
        '--ceph-user',
        `client.${ceph.user}`,
        '--ceph-namespace',
        raw.namespace,
      ];
      await cluster.up('--nodes', '1', '--store', 'rados', ...place);
      atTestEnd(() => setFull(ceph, false));
      await damageAndRepair(cluster, {
        async remove(kind, isSelected) {
          // The helper's requests would wait on a full Ceph.
          if (isFull) await setFull(ceph, false);
          const names = [...(await raw.save())]
            .filter(([name, { data }]) => name.includes(`/${kind}.`) && isSelected(data))
            .map(([name]) => name);
          for (const name of names) await raw.set(name, null);
          return names.length;
        },
        fill: async () => void (isFull && (await setFull(ceph, true))),
      });
    });
  }
});
