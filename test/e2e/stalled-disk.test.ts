/** The disk of all nodes takes nothing for some seconds, as one does that guests have saturated. */
import { readdirSync, rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { requireTools } from '../support/tools.ts';
import { startCluster } from './support/cluster.ts';
import { atTestEnd, run, runToEnd } from './support/processes.ts';

const suite = requireTools(['root', 'mke2fs', 'fsfreeze', 'ionice']);
/** Two leases. */
const STALL_MS = 4000;

suite('a disk that stands still', () => {
  it('costs no lease and no election, and the log goes first when it is back', async () => {
    const cluster = await startCluster({
      store: 'file',
      async prepare(directory, atEnd) {
        await run('mke2fs', ['-q', '-t', 'ext4', `${directory}.image`, '256M']);
        await run('mount', ['-o', 'loop', `${directory}.image`, directory]);
        atEnd(() => run('umount', ['--lazy', directory]));
        rmSync(`${directory}/lost+found`, { recursive: true });
      },
    });
    const { owner } = await cluster.createVolume('disk', '1G', 'n1');
    const { term } = await cluster.status();
    const thaw = () => runToEnd('fsfreeze', ['--unfreeze', cluster.directory]);
    atTestEnd(thaw);
    await run('fsfreeze', ['--freeze', cluster.directory]);
    // One waits for the Raft log. The others are refused, of which each node has a line to write.
    const made = cluster.createVolume('meanwhile', '1G');
    for (const node of cluster.names)
      await expect(cluster.admin(node).call('POST', '/v1/volumes', {})).rejects.toMatchObject({
        code: 'invalid-argument',
      });
    await sleep(STALL_MS);
    await cluster.ready();
    await thaw();
    await made;
    expect((await cluster.status()).term).toBe(term);
    expect((await cluster.info('disk')).owner).toEqual(owner);

    const priorities = (pid: number | null) => run('ionice', ['--pid', ...readdirSync(`/proc/${pid}/task`)]);
    expect(await priorities(cluster.node('n1').pid)).toContain('realtime');
    expect(await priorities(cluster.dataPid('n1'))).not.toContain('realtime');
  });
});
