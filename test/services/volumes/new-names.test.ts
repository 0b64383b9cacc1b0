/** Spaces at the ends of names and labels: refused in new ones, and usable in those of earlier versions. */
import { describe, expect, it } from 'vitest';
import { volumeSheet, volumeTable } from '../../../src/gateway/cli/views.ts';
import { FLOOR_LEVEL, LATEST_LEVEL } from '../../../src/registry/index.ts';
import { creation } from '../../registry/harness.ts';
import { newSlowCluster } from '../slow-cluster.ts';

const size = 1 << 20;
const SCHEDULE = { cron: '0 3 * * *', keep: 1 };
const PADDED = { code: 'invalid-argument', message: expect.stringContaining('space') };

describe.each([FLOOR_LEVEL, LATEST_LEVEL])('at level %d', (level) => {
  async function withOlder(name: string, labels = {}) {
    const cluster = await newSlowCluster(level);
    cluster.commit({ ...creation(name), labels });
    return cluster;
  }

  it.each(['db ', ' db', '   ', 'db\u00a0'])('no operation gives the name %j', async (name) => {
    const { api, handlers, registry, time } = await newSlowCluster(level);
    await api('createVolume', { body: { name: 'removed', size } });
    await api('removeVolume', { name: 'removed' });
    for (const request of [
      () => api('createVolume', { body: { name, size } }),
      () => api('snapshotVolume', { name: 'disk', body: { name } }),
      () => api('cloneSnapshot', { name: 'base', body: { name } }),
      () => api('cloneVolume', { name: 'disk', body: { name } }),
      () => api('cloneFile', { body: { name, file: '/demo/box/image' } }),
      () => api('renameVolume', { name: 'disk', body: { name } }),
      () => api('restoreFromTrash', { name: 'removed', body: { name } }),
      () => time.until(handlers.beginImport({ body: { name, size } }, {} as never)),
    ])
      await expect(request(), String(request)).rejects.toMatchObject(PADDED);
    expect(registry.byName(name)).toBeNull();
  });

  it('no operation sets a padded label, selector or suffix', async () => {
    const { api } = await newSlowCluster(level);
    const labels = { tier: 'gold ' };
    await api('createSchedule', { body: { name: 'nightly', labels: { tier: 'gold' }, ...SCHEDULE } });
    for (const request of [
      () => api('createVolume', { body: { name: 'new', size, labels } }),
      () => api('cloneSnapshot', { name: 'base', body: { name: 'new', labels } }),
      () => api('labelVolume', { name: 'disk', body: labels }),
      () => api('createSchedule', { body: { name: 'new', labels, ...SCHEDULE } }),
      () => api('updateSchedule', { name: 'nightly', body: { labels } }),
      () => api('snapshotGroup', { body: { volumes: ['disk'], suffix: 'monday ' } }),
      () => api('drillStandby', { body: { suffix: '-drill ' } }),
    ])
      await expect(request(), String(request)).rejects.toMatchObject(PADDED);
    await api('labelVolume', { name: 'disk', body: { note: 'a b', empty: '', 'kubernetes/origin': 'older ' } });
  });

  it('an older name still works, keeps its twin from being created, and can be renamed', async () => {
    const labels = { tier: 'gold ' };
    const { api } = await withOlder(' db', labels);
    const { size } = await api('labelVolume', { name: ' db', body: { ...labels, vm: 'web' } });
    await api('createVolume', { query: { ifMissing: true }, body: { name: ' db', size, labels } });
    await api('snapshotVolume', { name: ' db', body: { name: ' db@monday' } });
    await expect(api('snapshotVolume', { name: ' db', body: { name: ' db@x ' } })).rejects.toMatchObject(PADDED);
    await expect(api('createVolume', { body: { name: 'db', size } })).rejects.toMatchObject({ code: 'exists' });
    await expect(api('renameVolume', { name: 'disk', body: { name: 'db' } })).rejects.toMatchObject({ code: 'exists' });
    await api('removeVolume', { name: ' db' });
    await api('restoreFromTrash', { name: ' db', body: { name: ' db' } });
    expect(await api('renameVolume', { name: ' db', body: { name: 'db' } })).toMatchObject({ name: 'db', labels });
  });

  it.each([
    ['db', 'db '],
    ['db ', 'db'],
    [' db', 'db '],
  ])('neither a backup nor the trash brings back %j beside %j', async (name, present) => {
    const { api, commit, handlers, time } = await withOlder(name);
    await api('setTrashRetention', { body: { retentionMs: 3_600_000 } });
    await api('removeVolume', { name });
    commit(creation(present));
    const twin = { code: 'exists', message: expect.stringContaining('only by spaces') };
    const body = { name, size, blockSize: size };
    await expect(time.until(handlers.beginRestore({ body }, {} as never))).rejects.toMatchObject(twin);
    await expect(api('restoreFromTrash', { name, body: {} })).rejects.toMatchObject(twin);
    await api('removeVolume', { name: present });
    expect(await api('restoreFromTrash', { name, body: {} })).toMatchObject({ name });
  });

  it('a schedule covers an older label, which the CLI shows in quotes', async () => {
    const { api } = await withOlder('db ', { tier: 'gold ' });
    await api('labelVolume', { name: 'disk', body: { tier: 'gold' } });
    const body = { name: 'nightly', labels: { tier: 'gold' }, ...SCHEDULE };
    expect(await api('createSchedule', { body })).toMatchObject({ volumes: 2 });
    for (const label of ['tier=gold', 'tier=gold '])
      expect(await api('countVolumes', { query: { label } })).toEqual({ total: 2 });
    const view = await api('volumeInfo', { name: 'db ' });
    for (const text of [volumeSheet(view), volumeTable([view], false)]) expect(text).toMatch(/"db ".*tier="gold "/s);
  });
});
