/** Sticky open modes, which outlive their node, and how they are revoked. */
import { expect } from 'vitest';
import { RawAdminClient } from '../../../chaos/process/raw-admin.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { requireTools } from '../../support/tools.ts';
import { tryQemuIo } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { eventually } from '../support/wait.ts';
import { Writer } from '../support/writer.ts';

requireTools(['qemu-io'])('open modes of a volume', () => {
  daemonTest(
    'a sticky open survives a restart and a failure of its node, until another node forces an open',
    async () => {
      const cluster = await startCluster();
      await cluster.createVolume('disk', '16M', 'n1');
      const open = (node: string, ...args: string[]) => cluster.cli(['volume', 'open', 'disk', ...args], { via: node });
      const writes = async (node: string) =>
        !/failed|error/i.test(Object.values(await tryQemuIo(cluster.uri('disk', node), 'write -P 7 0 4k')).join(' '));

      expect((await open('n1', '--sticky')).value).toMatchObject({ mode: 'exclusive', holder: 'n1', sticky: ['n1'] });
      await cluster.terminate('n1');
      expect((await open('n2')).error?.code).toBe('in-use');
      expect(await writes('n2')).toBe(false);
      await cluster.start('n1');
      await cluster.ready('n1');
      expect([await writes('n1'), await writes('n2')]).toEqual([true, false]);

      // The host appears dead to the other nodes, but it may still be writing.
      const stale = await Writer.start({ uri: cluster.uri('disk', 'n1'), seed: 1, queueDepth: 8 });
      await stale.progress(50);
      cluster.signal('n1', 'SIGSTOP');
      expect((await open('n2', '--sticky', '--force')).value).toMatchObject({
        mode: 'exclusive',
        holder: 'n2',
        fenced: ['n1'],
      });
      expect(await writes('n2')).toBe(true);
      cluster.signal('n1', 'SIGCONT');
      await eventually('the old holder is refused', () => stale.errors.length > 0);
      expect(stale.errors[0]?.code).toBe('read-only');
      stale.expectTheEnd();
      const read = await tryQemuIo(cluster.uri('disk', 'n3'), 'read -P 7 0 4k');
      expect(read.stdout + read.stderr).not.toMatch(/failed|error/i);

      expect((await cluster.cli(['volume', 'unlock', 'disk', '--force'], { via: 'n3' })).value).toMatchObject({
        mode: null,
        fenced: ['n1', 'n2'],
      });

      // One node can open and close the volume on behalf of any other.
      await cluster.ready('n1');
      const n3 = new RawAdminClient(cluster.node('n3').adminSocket, systemClock);
      const openFor = (node: string) => n3.call('POST', '/v1/volumes/disk/open', { sticky: true, node });
      await expect(openFor('n9')).rejects.toMatchObject({ code: 'not-found' });
      expect(await openFor('n1')).toMatchObject({ holder: 'n1', sticky: ['n1'], fenced: ['n2'] });
      expect([await writes('n1'), await writes('n3')]).toEqual([true, false]);
      const closeFor = (node: string) => n3.call('POST', `/v1/volumes/disk/close?ifOpen=true&node=${node}`);
      const closed = { mode: null, fenced: ['n1', 'n2'] };
      // The old writer is still attached, so its node must stay fenced.
      expect([await closeFor('n1'), await closeFor('n1')]).toMatchObject([closed, closed]);
      expect([await writes('n1'), await writes('n3')]).toEqual([false, true]);
      await openFor('n3');
      expect(await closeFor('n3')).toMatchObject(closed);
    },
  );
});
