/** Keys and slots on Ceph. */
import { newPlace, openAt } from '../../../chaos/ceph/stores.ts';
import { keySuite } from '../../blocker/encryption/key-suite.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS, sharedCeph } from '../support/ceph.ts';
import { run } from '../support/processes.ts';

requireTools(CEPH_TOOLS)('encrypted pools', () => {
  keySuite(async () => {
    const place = newPlace(await sharedCeph());
    const { confFile, user, namespace, mapsPool, blocksPool } = place;
    const rados = (pool: string, ...args: string[]) =>
      run('rados', ['-c', confFile, '--id', user, '-p', pool, '-N', namespace, ...args]);
    const lines = async (pool: string, ...args: string[]) => (await rados(pool, ...args)).split('\n').filter(Boolean);
    return {
      open: (key) => openAt({ ...place, key }),
      async dump() {
        const found: Record<string, string> = {};
        for (const pool of [mapsPool, blocksPool]) {
          const names = await lines(pool, 'ls');
          for (const name of names) found[`${pool} ${name}`] = await rados(pool, 'stat2', name);
          if (names.includes('keys')) for (const key of await lines(pool, 'listxattr', 'keys')) found[key] = pool;
        }
        return found;
      },
      async damage(key, content) {
        const change = content === null ? ['rmxattr', 'keys', key] : ['setxattr', 'keys', key, content];
        await rados(key.startsWith('spare-') ? blocksPool : mapsPool, ...change);
      },
    };
  });
});
