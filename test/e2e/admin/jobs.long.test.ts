/** Jobs on three nodes: each is cancelled through another node, and must leave nothing behind. */
import { randomBytes } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { describe, expect } from 'vitest';
import { requestObject, serveObjects } from '../../../chaos/process/file-service.ts';
import type { JobView } from '../../../src/api/admin.ts';
import { ask } from '../../gateway/admin/serve.ts';
import { type StartedCli, startCli, temporaryDirectory } from '../support/clients.ts';
import { type Cluster, shareCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { runningJob, startStalledImport } from '../support/jobs.ts';
import { eventually } from '../support/wait.ts';

const MIB = 1 << 20;
const ASYNC = { prefer: 'respond-async' };

const namesIn = async (cluster: Cluster) => (await cluster.admin('n3').request('listVolumes')).map(({ name }) => name);

/** Cancels a job at n2, and waits for its end at n3. */
async function cancel(cluster: Cluster, { id }: JobView): Promise<JobView> {
  await cluster.admin('n2').request('cancelJob', { id });
  return cluster.admin('n3').request('jobInfo', { id, query: { waitMs: 60_000 } });
}

async function expectCancelled({ ended }: StartedCli, { id }: JobView): Promise<void> {
  const { status, stderr } = await ended;
  const message = expect.stringMatching(new RegExp(`^job ${id} .* was cancelled by admin socket`));
  expect([status, JSON.parse(stderr).error]).toMatchObject([1, { code: 'cancelled', message }]);
}

describe('a job', () => {
  const shared = shareCluster();

  daemonTest('blocks by default, responds with 202 on request, and is done if a cancellation is too late', async () => {
    const cluster = shared();
    const check = (name: string, headers = {}) =>
      ask(cluster.node('n1').adminSocket, 'POST', `/v1/volumes/${name}/check`, undefined, headers);
    const { id: volumeId } = await cluster.createVolume('disk', '8M', 'n2');
    const result = { name: 'disk', ok: true, blocks: 0, pages: 0, problems: [] };
    const blocking = await check('disk');
    expect([blocking.status, blocking.json]).toEqual([200, result]);
    const { status, headers, json: job } = await check(`id:${volumeId}`, ASYNC);
    expect([status, headers['location']]).toEqual([202, `/v1/jobs/${job.id}`]);
    const done = { id: job.id, state: 'done', kind: 'check', target: 'disk', node: 'n1', ok: true, result };
    expect(await cluster.jsonVia('n3', 'job', 'wait', job.id)).toMatchObject(done);
    expect(await cluster.jsonVia('n2', 'job', 'cancel', job.id)).toMatchObject(done);
    expect(await cluster.jsonVia('n2', 'job', 'ls')).toMatchObject([{ ...done, result: null }, { state: 'done' }]);
    const failed = await cluster.cli(['job', 'wait', (await check('missing', ASYNC)).json.id]);
    expect([failed.status, failed.error?.code]).toEqual([3, 'not-found']);
  });

  daemonTest('of an import loses its volume, even if its client is suspended', async () => {
    const cluster = shared();
    const command = startStalledImport(cluster, 'image');
    const job = await runningJob(cluster, 'import', 'n2');
    expect(job).toMatchObject({ target: 'image', cancellable: true, progress: { unit: 'bytes' } });
    command.child.kill('SIGSTOP');
    expect(await cancel(cluster, job)).toMatchObject({ state: 'cancelled', cancelledBy: 'admin socket' });
    const successor = await cluster.createVolume('image', '8M');
    command.child.kill('SIGCONT');
    command.child.stdin!.end(randomBytes(2 * MIB));
    await expectCancelled(command, job);
    expect(await cluster.info('image')).toMatchObject({ id: successor.id, size: 8 * MIB, allocatedBytes: 0 });
  });

  daemonTest('of an export loses its temporary snapshot, even if its client is blocked', async () => {
    const cluster = shared();
    const source = startCli(cluster, 'volume', 'import', '--format', 'raw', '-', 'data');
    source.child.stdin!.end(randomBytes(48 * MIB));
    expect((await source.ended).status).toBe(0);
    await cluster.json('volume', 'snapshot', 'data', 'monday');
    const before = await namesIn(cluster);
    for (const name of ['data', 'monday']) {
      const command = startCli(cluster, 'volume', 'export', name, '-');
      const output = command.child.stdout!;
      let received = 0;
      const stall = ({ length }: Buffer) => {
        received += length;
        if (received > 4 * MIB) output.removeListener('data', stall).pause();
      };
      output.on('data', stall);
      const job = await runningJob(cluster, 'export');
      expect(job).toMatchObject({ target: name, progress: { total: 48 * MIB } });
      expect((await cancel(cluster, job)).state).toBe('cancelled');
      expect(await namesIn(cluster)).toEqual(before);
      output.resume();
      await expectCancelled(command, job);
    }
    const directory = temporaryDirectory();
    await cluster.jsonVia('n1', 'volume', 'export', 'data', join(directory, 'image'));
    const [latest] = (await cluster.admin('n1').request('listJobs')).jobs.filter(({ kind }) => kind === 'export');
    const ended = await cluster.admin('n1').request('jobInfo', { id: latest!.id, query: { waitMs: 60_000 } });
    expect([ended.state, readdirSync(directory)]).toEqual(['done', ['image']]);
  });

  daemonTest('of a clone creates no volume, and stops unpacking', async () => {
    const cluster = shared();
    const service = await serveObjects(cluster, 'box');
    const member = gzipSync(Buffer.alloc(16 * MIB));
    const body = Buffer.concat([gzipSync(randomBytes(MIB)), ...Array<Buffer>(2048).fill(member)]);
    await requestObject(service, 0, 'box/disk.raw.gz', { method: 'PUT', body, timeoutMs: 60_000 });
    const clone = () => startCli(cluster, 'volume', 'clone', 'object:/demo/box/disk.raw.gz', 'vm');
    const command = clone();
    const job = await runningJob(cluster, 'clone');
    expect((await cancel(cluster, job)).state).toBe('cancelled');
    await expectCancelled(command, job);
    expect(await namesIn(cluster)).not.toContain('vm');
    expect(await cluster.admin('n1').request('listAccounts')).toMatchObject([{ unpackedBytes: 0 }]);
  });

  daemonTest('ends with its node, and its id is not used again', async () => {
    const cluster = shared();
    await cluster.createVolume('huge', '1024T');
    await cluster.json('volume', 'snapshot', 'huge', 'huge@1');
    const hash = async (): Promise<JobView> =>
      (await ask(cluster.node('n3').adminSocket, 'POST', '/v1/volumes/huge@1/hash', undefined, ASYNC)).json;
    const [first, second] = [await hash(), await hash()];
    await runningJob(cluster, 'hash');
    expect((await cancel(cluster, first)).state).toBe('cancelled');
    const info = () => cluster.admin('n1').request('jobInfo', { id: second.id });
    const { progress } = await info();
    await eventually('the other job continues', async () => (await info()).progress!.done > (progress?.done ?? 0));

    await cluster.kill('n3');
    const message = expect.stringContaining('its node n3 does not respond');
    await expect(info()).rejects.toMatchObject({ message });
    const listed = await cluster.cli(['job', 'ls'], { via: 'n1' });
    expect([listed.status, listed.stderr]).toEqual([0, expect.stringContaining('the jobs of n3 are unknown')]);
    await cluster.start('n3');
    await cluster.ready();
    const third = await hash();
    expect([first.id, second.id]).not.toContain(third.id);
    await runningJob(cluster, 'hash');
    await expect(info()).rejects.toMatchObject({ code: 'not-found', message: expect.stringContaining('restarted') });
    expect((await cancel(cluster, third)).state).toBe('cancelled');
    expect(await cluster.admin('n3').request('hashProgress', { name: 'huge@1' })).toBeNull();
  });
});
