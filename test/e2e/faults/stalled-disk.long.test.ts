/** The disk of all nodes accepts no writes for some seconds, as when guests saturate it. */
import { readdirSync, rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { startCluster } from '../support/cluster.ts';
import { atTestEnd, run, runToEnd } from '../support/processes.ts';

const suite = requireTools(['root', 'mke2fs', 'fsfreeze', 'ionice']);
/** Two lease periods. */
const STALL_MS = 4000;

suite('a stalled disk', () => {
  it('causes no lease loss or election, and the Raft log has I/O priority', async () => {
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
    // One request waits for the Raft log. The others are rejected, which makes each node write a log line.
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
