/** One of three OSDs fails under guests, a snapshot and a takeover. Ceph detects that with its default timeouts. */
import { beforeAll, expect, it } from 'vitest';
import { ceph } from '../../../chaos/ceph/cluster.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS, sharedCeph, whileStopped } from '../support/ceph.ts';
import { startCluster } from '../support/cluster.ts';
import { contentAt } from '../support/content.ts';
import { eventually } from '../support/wait.ts';
import { checkSnapshot, Writer } from '../support/writer.ts';

const RECOVERY_MS = 180_000;

const FAULTS = {
  killed(pid: number, body: () => Promise<void>) {
    process.kill(pid, 'SIGKILL');
    return body();
  },
  paused: (pid: number, body: () => Promise<void>) => whileStopped([pid], body),
};

requireTools(CEPH_TOOLS)('three replicas', () => {
  beforeAll(async () => void (await sharedCeph({ osds: 3, detectsStalls: true })), 600_000);

  it.each(['killed', 'paused'] as const)(
    'an OSD is %s and returns: no request fails, no write is lost',
    async (fault) => {
      const { confFile, osdPids } = await sharedCeph();
      const cluster = await startCluster();
      const startGuest = async (name: string, owner: string, seed: number) => {
        await cluster.createVolume(name, '64M', owner);
        const load = { maxBytes: 128 << 10, requestsPerSecond: 40, zeroes: true };
        const guest = await Writer.start({ uri: cluster.uri(name, 'n1'), seed, ...load });
        await guest.progress(50);
        return guest;
      };
      const [local, forwarded] = [await startGuest('local', 'n1', 1), await startGuest('forwarded', 'n1', 2)];
      const progress = () => Promise.all([local, forwarded].map((guest) => guest.progress(50, RECOVERY_MS)));
      await cluster.migrate('forwarded', 'n3');
      await progress();
      expect(await cluster.owner('forwarded')).toBe('n3');

      const recording = local.record();
      await FAULTS[fault](osdPids[1]!, async () => {
        // The owner stops with writes in its sockets, which reach the OSDs after the takeover.
        cluster.signal('n3', 'SIGSTOP');
        await cluster.jsonVia('n1', 'volume', 'snapshot', 'local', 'degraded');
        local.endRecording(recording);
        await progress();
        expect(await ceph(confFile, 'osd', 'stat')).toContain('2 up');
        expect((await cluster.info('forwarded', 'n1')).owner?.node).toBe('n1');
        cluster.signal('n3', 'SIGCONT');
      });

      await sharedCeph();
      await eventually(
        'the OSD is a primary again',
        async () => !/^pg_temp/m.test(await ceph(confFile, 'osd', 'dump')),
      );
      await cluster.ready('n3');
      await progress();
      checkSnapshot(await contentAt(cluster.uri('degraded', 'n2')), recording);
      for (const [name, guest] of Object.entries({ local, forwarded })) {
        await guest.stop();
        expect({ errors: guest.errors, disconnects: guest.disconnects }).toEqual({ errors: [], disconnects: 0 });
        await guest.verify(cluster.uri(name, 'n3'));
        expect(await cluster.json('volume', 'check', name)).toMatchObject({ ok: true });
      }
    },
  );
});
