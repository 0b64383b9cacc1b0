/** The `file` store on GlusterFS, used by two hosts, each through a mount with its own caches. */
import { mkdtempSync } from 'node:fs';
import { basename, join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Ending } from '../../../chaos/process/ending.ts';
import { startGluster } from '../../../chaos/process/gluster.ts';
import { changeProbeFiles, startCoherenceProbe } from '../../../src/blocker/index.ts';
import { blockStoreFencingContract } from '../../contract/block-store-fencing.ts';
import { blockStoreLogContract } from '../../contract/block-store-log.ts';
import { requireTools } from '../../support/tools.ts';
import { freshDirectory, openFiles, removeDirectory } from '../support.ts';

const suite = requireTools(['root', 'glusterfsd', 'glusterfs']);

suite('GlusterFS', () => {
  const ending = new Ending();
  let hosts: string;

  beforeAll(async () => {
    hosts = freshDirectory();
    ending.add(() => removeDirectory(hosts));
    const volume = await startGluster(ending.add);
    for (const host of ['here', 'there']) await volume.mount(join(hosts, host));
    await volume.mount(join(hosts, 'caching'), { cached: true });
  });
  afterAll(() => ending.run());

  const open = async () => {
    const name = basename(mkdtempSync(join(hosts, 'here', 'store-')));
    const at = (host: string) => openFiles(join(hosts, host, name), { bootId: host, sharedDirectory: true });
    const [first, second] = await Promise.all([at('here'), at('there')]);
    return { first, second, end: async () => void (await Promise.all([first.close(), second.close()])) };
  };

  it('distinguishes a coherent mount from one that caches', async () => {
    const staleAt = async (host: string): Promise<string[]> => {
      const probe = await startCoherenceProbe(join(hosts, host), host);
      await Promise.all(probe.ids.map((id) => changeProbeFiles(join(hosts, 'there'), id)));
      return probe.verify();
    };
    expect(await staleAt('here')).toEqual([]);
    expect(await staleAt('caching')).toContain('data');
  });

  // The state that one host leaves for the other.
  blockStoreFencingContract('file, on two hosts', open, { guardsObjects: false });
  blockStoreLogContract('file, on two hosts', open, { guardsObjects: false });
});
